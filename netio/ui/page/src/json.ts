// Formats and parses JSON without rounding its numbers.

declare global {
  interface JSON {
    rawJSON?(text: string): RawNumber;
    isRawJSON?(value: unknown): boolean;
  }
}

/** A number that JSON.stringify writes as it was read. */
export interface RawNumber { rawJSON: string }

/** Like JSON.parse, but a number that JavaScript would print differently becomes a RawNumber. */
export function parseExactly(json: string): unknown {
  return JSON.parse(json, (_key, value: unknown, context?: { source?: string }) => {
    const source = context?.source;
    const changed = typeof value === 'number' && source !== undefined && source !== String(value);
    return changed ? JSON.rawJSON!(source) : value;
  });
}

/** The tokens of valid JSON, without white space. */
function tokensOf(json: string): string[] {
  return json.match(/"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{},:]|[^\s[\]{},:"]+/g) ?? [];
}

const opens = (token?: string) => token === '{' || token === '[';
const closes = (token?: string) => token === '}' || token === ']';

/** Deeper JSON is treated as text: its indentation would grow quadratically. */
const maxDepth = 100;

/** Whether valid JSON is shallow enough to be formatted. */
export function isShallow(json: string): boolean {
  let depth = 0;
  return tokensOf(json).every((token) => {
    depth += Number(opens(token)) - Number(closes(token));
    return depth <= maxDepth;
  });
}

/** Indents valid JSON, with a line for each item. Numbers, names and their order stay verbatim. */
export function indented(json: string): string {
  let depth = 0;
  const line = () => '\n' + '  '.repeat(depth);
  return tokensOf(json).map((token, i, all) => {
    depth += Number(opens(token)) - Number(closes(token));
    if (opens(token)) return closes(all[i + 1]) ? token : token + line();
    if (closes(token)) return opens(all[i - 1]) ? token : line() + token;
    if (token === ',') return token + line();
    return token === ':' ? ': ' : token;
  }).join('');
}

/** Valid JSON without white space. */
export const compacted = (json: string): string => tokensOf(json).join('');

/** Whether text begins like a JSON object or array. */
export const looksLikeJSON = (text: string): boolean => /^\s*[[{]/.test(text);

/** The syntax error in text, or null if it is valid JSON. */
export function jsonError(text: string): string | null {
  try {
    JSON.parse(text);
    return null;
  } catch (e) {
    return (e as Error).message;
  }
}
