// The field managers of a Kubernetes object.

export interface Manager { manager: string; operation: string; time: string; subresource: string }

type WithManagers = { metadata?: { managedFields?: (Partial<Manager> | null)[] } } | null;

/** An object's metadata.managedFields, or nothing if that is no list. */
export function managedFields(object: unknown): (Partial<Manager> | null)[] {
  const list = (object as WithManagers)?.metadata?.managedFields;
  return Array.isArray(list) ? list : [];
}

/** An object's managers, from its managedFields, newest first. */
export function managers(object: unknown): Manager[] {
  return managedFields(object).map((m) => ({
    manager: String(m?.manager ?? ''), operation: String(m?.operation ?? ''),
    time: String(m?.time ?? ''), subresource: String(m?.subresource ?? ''),
  })).sort((a, b) => (a.time < b.time ? 1 : -1));
}

/** The object without its managedFields. */
export function withoutManagers(object: unknown): unknown {
  if (managedFields(object).length === 0) return object;
  const o = object as NonNullable<WithManagers>;
  const { managedFields: _, ...metadata } = o.metadata!;
  return { ...o, metadata };
}
