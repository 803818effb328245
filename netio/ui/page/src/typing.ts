// Keeps a value's line endings through an edit. A browser's editor knows only \n.
import { diffArrays } from 'diff';

const lineEnd = /\r\n|\r|\n/g;

/** text as the editor holds it. */
export const forEditor = (text: string): string => text.replace(lineEnd, '\n');

/**
 * typed with the line endings of original. A changed line takes the ending of the line that it
 * replaces, and a new line that of the previous line.
 */
export function withEnds(typed: string, original: string): string {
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
