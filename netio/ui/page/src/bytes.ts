// Keys and values are arbitrary bytes, held as strings with one character per byte. So they sort as
// on the server, and work as Map keys.

export type Bytes = string;

export const fromBase64 = (s: string | undefined): Bytes => atob(s ?? '');
export const toBase64 = (b: Bytes): string => btoa(b);

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

export function toArray(b: Bytes): Uint8Array {
  const array = new Uint8Array(b.length);
  for (let i = 0; i < b.length; i++) array[i] = b.charCodeAt(i);
  return array;
}

export function fromArray(array: Uint8Array): Bytes {
  let b = '';
  for (let i = 0; i < array.length; i += 4096) b += String.fromCharCode(...array.subarray(i, i + 4096));
  return b;
}

export const encode = (text: string): Bytes => fromArray(new TextEncoder().encode(text));

/** Decodes b as text, or returns null. */
export function decode(b: Bytes): string | null {
  try {
    const text = decoder.decode(toArray(b));
    return /[\0-\x08\x0b\x0c\x0e-\x1f\x7f]/.test(text) ? null : text;
  } catch {
    return null;
  }
}

/** Formats b for display. Non-text bytes and invisible characters are escaped. */
export function readable(b: Bytes): string {
  const text = decode(b);
  if (text === null) return b.replace(/[^ -~]/g, (c) => '\\x' + c.charCodeAt(0).toString(16).padStart(2, '0'));
  return text.replace(/[\n\r\t\u200b-\u200f\u2028-\u202e\u2066-\u2069\ufeff]/g, (c) => '\\u' + c.charCodeAt(0).toString(16).padStart(4, '0'));
}

/** The range end for all keys with this prefix. */
export function prefixEnd(prefix: Bytes): Bytes {
  for (let i = prefix.length - 1; i >= 0; i--) {
    const c = prefix.charCodeAt(i);
    if (c < 255) return prefix.slice(0, i) + String.fromCharCode(c + 1);
  }
  return '\0';
}

/** Quotes b as one shell word. */
export function quoted(b: Bytes): string {
  const text = decode(b);
  if (text === null || /[\n\r\t]/.test(text)) {
    return "$'" + b.replace(/[^ -~]|['\\]/g, (c) => '\\x' + c.charCodeAt(0).toString(16).padStart(2, '0')) + "'";
  }
  return /^[\w@%+=:,./-]+$/.test(text) ? text : "'" + text.replace(/'/g, `'\\''`) + "'";
}

/** Quotes a command's operands. They follow `--`, so that a key cannot become a flag. */
export const operands = (...words: Bytes[]): string => ['--', ...words.map(quoted)].join(' ');

const hexDigits = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0') + ' ');

export function hexDump(b: Bytes): string {
  const lines = [];
  for (let i = 0; i < b.length; i += 16) {
    const row = b.slice(i, i + 16);
    let hex = '';
    for (let j = 0; j < row.length; j++) hex += hexDigits[row.charCodeAt(j)];
    const text = row.replace(/[^ -~]/g, '·');
    lines.push(`${i.toString(16).padStart(6, '0')}  ${hex.padEnd(48)} ${text}`);
  }
  return lines.join('\n');
}

/** Bytes as `detcdctl du` and `top` write them: 971 B, 5.1 kB, 12 MB. */
export function size(bytes: number): string {
  const units = ['B', 'kB', 'MB', 'GB', 'TB', 'PB'];
  let unit = 0;
  while (bytes >= 1000 && unit < units.length - 1) { bytes /= 1000; unit++; }
  const tenths = Math.round(bytes * 10);
  return `${unit > 0 && tenths < 100 ? (tenths / 10).toFixed(1) : Math.round(bytes)} ${units[unit]}`;
}

export const count = (n: number | string): string => Number(n).toLocaleString('en');
export const plural = (n: number, one: string, many = one + 's'): string => `${count(n)} ${n === 1 ? one : many}`;

export function ago(unixMs: number, now = Date.now()): string {
  const s = Math.max(0, (now - unixMs) / 1000);
  if (s < 60) return 'just now';
  if (s < 3600) return `${Math.floor(s / 60)} min ago`;
  if (s < 86400) return `${Math.floor(s / 3600)} h ago`;
  return plural(Math.floor(s / 86400), 'day') + ' ago';
}

export function duration(s: number): string {
  s = Math.round(s);
  const units: [number, string][] = [[86400, 'd'], [3600, 'h'], [60, 'min'], [1, 's']];
  const first = Math.max(0, units.findIndex(([u]) => s >= u));
  if (s <= 0) return '0 s';
  const [[large, name], small] = [units[first], units[first + 1]];
  const rest = small ? Math.floor((s % large) / small[0]) : 0;
  return `${Math.floor(s / large)} ${name}` + (rest ? ` ${rest} ${small[1]}` : '');
}
