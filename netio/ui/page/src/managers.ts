// The field managers of a Kubernetes object.

export interface Manager { manager: string; operation: string; time: string; subresource: string }

type WithManagers = { metadata?: { managedFields?: (Partial<Manager> | null)[] } } | null;

/** An object's managers, from its managedFields, newest first. */
export function managers(object: unknown): Manager[] {
  const list = (object as WithManagers)?.metadata?.managedFields;
  if (!Array.isArray(list)) return [];
  return list.map((m) => ({
    manager: String(m?.manager ?? ''), operation: String(m?.operation ?? ''),
    time: String(m?.time ?? ''), subresource: String(m?.subresource ?? ''),
  })).sort((a, b) => (a.time < b.time ? 1 : -1));
}

/** The object without its managedFields. */
export function withoutManagers(object: unknown): unknown {
  const o = object as WithManagers;
  if (!o?.metadata?.managedFields) return object;
  const { managedFields: _, ...metadata } = o.metadata;
  return { ...o, metadata };
}
