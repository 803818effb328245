// JSON as it is written. Parsing it would round long numbers, and change the order of names.

/** The strings, numbers, words and signs of valid JSON, without the spaces between them. */
export function jsonTokens(json: string): string[] {
  return json.match(/"(?:[^"\\]|\\.)*"|[[\]{}]|[,:]|[^\s[\]{},:"]+/g) ?? [];
}

/** JSON with a line for each item. Numbers and names stay as they are written. */
export function indented(json: string): string {
  let out = '';
  let depth = 0;
  const line = () => '\n' + '  '.repeat(depth);
  for (const token of jsonTokens(json)) {
    if (token === '{' || token === '[') { depth++; out += token + line(); }
    else if (token === '}' || token === ']') { depth--; out = /[[{]\s*$/.test(out.slice(-2 * depth - 6)) ? out.trimEnd() + token : out + line() + token; }
    else if (token === ',') out += token + line();
    else out += token === ':' ? ': ' : token;
  }
  return out;
}
