// Decodes values for display.
import { type ScalarTag, stringify } from 'yaml';
import { type Bytes, decode, hexDump, toArray } from './bytes';
import { indented, isShallow, looksLikeJSON, parseExactly, type RawNumber } from './json';
import { managedFields, withoutManagers } from './managers';

export type Form = 'yaml' | 'json' | 'text' | 'hex';

export interface Meaning {
  bytes: Bytes;
  /** The JSON or Kubernetes object in the value, or undefined. */
  object: unknown;
  text: string | null;
  kubernetes: boolean;
  forms: Form[];
  /** Why a Kubernetes value has no object, such as encryption. */
  note?: string;
  /** The value is or may be a secret. */
  secret?: boolean;
}

/** A Kubernetes value as the server decodes it: decode.Stored. */
type Stored = Partial<Pick<Meaning, 'object' | 'note' | 'secret'>>;

/** The prefixes of such values: protobuf, encrypted, and CBOR. */
const binaryForm = /^(k8s\0|k8s:enc:|\xd9\xd9\xf7)/;

/** Whether a key or its value may be Kubernetes'. The API server can use any prefix. */
export const isKubernetes = (key: Bytes, value: Bytes): boolean =>
  key.startsWith('/registry/') || binaryForm.test(value) ||
  (value.includes('"apiVersion"') && value.includes('"uid"'));

/** Decodes a value on the server, which shares the command line's decoder. */
async function stored(b: Bytes): Promise<Stored> {
  try {
    const answer = await fetch('decode', { method: 'POST', body: toArray(b) as BodyInit });
    const text = await answer.text();
    if (!answer.ok) throw new Error(text.trim() || answer.statusText);
    return parseExactly(text) as Stored;
  } catch (e) {
    return { note: `a Kubernetes value that could not be decoded: ${(e as Error).message}`, secret: true };
  }
}

export async function meaning(bytes: Bytes): Promise<Meaning> {
  if (binaryForm.test(bytes)) {
    const { object, note, secret } = await stored(bytes);
    const forms: Form[] = object ? ['yaml', 'json', 'hex'] : ['hex'];
    return {
      bytes, object, note, secret: secret || containsSecret(object), text: null, kubernetes: true,
      forms,
    };
  }
  const text = decode(bytes);
  const object = text === null ? undefined : objectIn(text);
  if (object === undefined) {
    const forms: Form[] = text === null ? ['hex'] : ['text', 'hex'];
    return { bytes, object, text, kubernetes: false, forms, secret: secretKind.test(bytes) };
  }
  const kubernetes = typeof object.apiVersion === 'string' && typeof object.kind === 'string';
  const forms: Form[] = kubernetes ? ['yaml', 'json', 'text', 'hex'] : ['json', 'yaml', 'text', 'hex'];
  const secret = object.kind === 'Secret' || containsSecret(object);
  return { bytes, object, text, kubernetes, forms, secret };
}

/** Finds a Secret in a list or a template. A reference to one has its kind, but no data. */
function containsSecret(tree: unknown): boolean {
  if (typeof tree !== 'object' || tree === null) return false;
  const { kind, data, stringData } = tree as Record<string, unknown>;
  return (kind === 'Secret' && (data ?? stringData ?? null) !== null) ||
    Object.values(tree).some(containsSecret);
}

/** Matches a Secret that is YAML, or JSON that could not be parsed. */
const secretKind = /\bkind["']?\s*:\s*["']?Secret\b/;

function objectIn(text: string): Record<string, unknown> | undefined {
  try {
    if (looksLikeJSON(text) && isShallow(text)) return parseExactly(text) as Record<string, unknown>;
  } catch { /* not valid JSON */ }
  return undefined;
}

/** Writes a RawNumber to YAML as it was read. */
const rawNumberTag: ScalarTag = {
  tag: 'tag:yaml.org,2002:float', default: true, resolve: (text) => text,
  identify: (value) => JSON.isRawJSON?.(value) ?? false,
  stringify: (node) => (node.value as RawNumber).rawJSON,
};

/** A value in one of its forms. Only YAML omits something: metadata.managedFields. */
export function write(m: Meaning, form: Form): string {
  switch (form) {
    case 'yaml': return stringify(withoutManagers(m.object),
      { lineWidth: 0, aliasDuplicateObjects: false, customTags: [rawNumberTag] });
    case 'json': return m.text === null ? JSON.stringify(m.object, null, 2) : indented(m.text);
    case 'text': return m.text ?? '';
    case 'hex': return (m.note ? `This is ${m.note}.\n\n` : '') + hexDump(m.bytes);
  }
}

/**
 * Two values as texts whose lines can be compared: in the most readable form that both have, and in
 * which they differ. verbatim rules out forms that reformat the value.
 */
export function comparable(
  before: Meaning, after: Meaning, verbatim: boolean,
): { texts: [string, string]; withoutManagers: boolean } {
  const present = [before, after].filter((m) => m.bytes !== '');
  const forms = (present.at(-1)?.forms ?? []).filter((f) =>
    present.every((m) => m.forms.includes(f)) && (!verbatim || f === 'text' || f === 'hex'));
  for (const form of forms) {
    const [a, b] = [before, after].map((m) => (m.bytes === '' ? '' : write(m, form)));
    if (a === b) continue;
    const [was, is] = [before, after].map((m) => JSON.stringify(managedFields(m.object)));
    return { texts: [a, b], withoutManagers: form === 'yaml' && was !== is };
  }
  return { texts: ['', ''], withoutManagers: false };
}
