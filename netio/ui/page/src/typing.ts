// Converts a value to editor text and back. Unedited parts stay byte-identical, even if the editor
// shows them differently.
import { diffArrays } from 'diff';
import { indented, jsonTokens } from './json';

export interface Typing {
  /** The editor's initial text. Its lines end with \n, as browsers allow no other ending. */
  shown: string;
  /** The text to store for the editor's content. */
  stored: (typed: string) => string;
  /** The JSON syntax error, or null if the text is valid or never was JSON. */
  broken: (typed: string) => string | null;
}

/** Prepares text for editing. Single-line JSON is shown indented, and stored as one line again. */
export function typing(text: string): Typing {
  const json = /^\s*[[{]/.test(text) && jsonError(text) === null;
  const broken = (typed: string) => (json ? jsonError(typed) : null);
  if (json && oneLine(text, text) === text) {
    const stored = (typed: string) => (broken(typed) ? typed : oneLine(typed, text));
    return { shown: indented(text), stored, broken };
  }
  return { shown: text.replace(lineEnd, '\n'), stored: (typed) => withEnds(typed, text), broken };
}

function jsonError(text: string): string | null {
  try {
    JSON.parse(text);
    return null;
  } catch (e) {
    return (e as Error).message;
  }
}

/** json in one line, with the spaces that model has after colons and commas, and at its end. */
function oneLine(json: string, model: string): string {
  const bare = model.replace(/"(?:[^"\\]|\\.)*"/g, '""');
  const spaced = (token: string) => (token === ':' || token === ',') && bare.includes(token + ' ');
  const tokens = jsonTokens(json).map((token) => (spaced(token) ? token + ' ' : token));
  return tokens.join('') + model.slice(model.trimEnd().length);
}

const lineEnd = /\r\n|\r|\n/g;

/**
 * typed with the line endings of original. A changed line takes the ending of the line that it
 * replaces, and a new line that of the previous line.
 */
function withEnds(typed: string, original: string): string {
  const ends: string[] = original.match(lineEnd) ?? [];
  const lines = typed.split('\n');
  if (new Set(ends).size < 2) return lines.join(ends[0] ?? '\n');
  const origins = originsOf(lines, original.split(lineEnd));
  let end = ends[0];
  return lines.map((line, i) => {
    if (i === lines.length - 1) return line;
    const own = ends[origins[i]] ?? end;
    // After \r, an empty line that ends with \n would be read as one \r\n.
    end = i > 0 && end === '\r' && line === '' && own === '\n' ? '\r' : own;
    return line + end;
  }).join('');
}

/** For each line, the index of the former line that it matches or replaces, or -1. */
function originsOf(lines: string[], former: string[]): number[] {
  const parts = diffArrays(former, lines, { timeout: 1000 });
  if (!parts) return lines.map((_, i) => i); // timed out: almost every line changed
  const origins: number[] = [];
  let at = 0;
  let removed = 0; // lines right before at
  for (const part of parts) {
    if (!part.removed) {
      for (let i = 0; i < part.count; i++) {
        origins.push(!part.added ? at + i : i < removed ? at - removed + i : -1);
      }
    }
    removed = part.removed ? part.count : 0;
    if (!part.added) at += part.count;
  }
  return origins;
}
