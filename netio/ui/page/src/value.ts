// Decodes values for display.
import { stringify } from 'yaml';
import { type Bytes, decode, hexDump, toArray } from './bytes';
import { indented } from './json';
import { withoutManagers } from './managers';

export type Form = 'yaml' | 'json' | 'text' | 'hex';

export interface Meaning {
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
    return JSON.parse(text, exact);
  } catch (e) {
    return { note: `a Kubernetes value that could not be decoded: ${(e as Error).message}`, secret: true };
  }
}

const largest = 1 << 21; // bytes; larger values are not parsed

export async function meaning(b: Bytes): Promise<Meaning> {
  if (binaryForm.test(b)) {
    const { object, note, secret } = await stored(b);
    const forms: Form[] = object ? ['yaml', 'json', 'hex'] : ['hex'];
    return { object, note, secret, text: null, kubernetes: true, forms };
  }
  const text = decode(b);
  if (text === null) return { object: undefined, text, kubernetes: false, forms: ['hex'] };
  if (/^\s*[[{]/.test(text) && text.length < largest) {
    try {
      const object = JSON.parse(text, exact);
      const kubernetes = typeof object?.apiVersion === 'string' && typeof object?.kind === 'string';
      return { object, text, kubernetes, forms: kubernetes ? ['yaml', 'json', 'text', 'hex'] : ['json', 'yaml', 'text', 'hex'] };
    } catch { /* not valid JSON */ }
  }
  return { object: undefined, text, kubernetes: false, forms: ['text', 'hex'] };
}

/** Keeps integers that JavaScript's numbers can't hold. */
function exact(this: unknown, _key: string, value: unknown, context?: { source?: string }) {
  return typeof value === 'number' && !Number.isSafeInteger(value) && /^-?\d+$/.test(context?.source ?? '') ? BigInt(context!.source!) : value;
}

export function write(b: Bytes, m: Meaning, form: Form, all = false): string {
  const object = all ? m.object : withoutManagers(m.object);
  switch (form) {
    case 'yaml': return stringify(object, { lineWidth: 0, aliasDuplicateObjects: false });
    case 'json': return m.text !== null && object === m.object ? indented(m.text)
      : JSON.stringify(object, (_, v) => (typeof v === 'bigint' ? v.toString() : v), 2);
    case 'text': return m.text ?? '';
    case 'hex': return (m.note ? `This is ${m.note}.\n\n` : '') + hexDump(b);
  }
}

/** Two values as texts whose lines can be compared. */
export async function comparable(before: Bytes, after: Bytes): Promise<[string, string]> {
  const [a, b] = [await meaning(before), await meaning(after)];
  const form = before === '' ? b.forms[0] : a.forms[0];
  if (before !== '' && after !== '' && a.forms[0] !== b.forms[0]) {
    return a.text !== null && b.text !== null ? [a.text, b.text] : [hexDump(before), hexDump(after)];
  }
  const texts: [string, string] = [before === '' ? '' : write(before, a, form), after === '' ? '' : write(after, b, form)];
  if (texts[0] !== texts[1] || before === after) return texts;
  return a.text !== null && b.text !== null ? [a.text, b.text] : [write(before, a, form, true), write(after, b, form, true)];
}

/** Kubernetes keeps its secrets below /registry/secrets/, unless it was given another prefix. */
export function isSecret(key: Bytes, m?: Meaning | null): boolean {
  if (m?.secret) return true;
  return /^(\/[^/]+)*\/secrets\//.test(key) || (m?.object as { kind?: unknown } | null | undefined)?.kind === 'Secret';
}
