// Formats JSON without parsing it, which would round long numbers and reorder fields.

/** The tokens of valid JSON, without white space. */
export function jsonTokens(json: string): string[] {
  return json.match(/"(?:[^"\\]|\\.)*"|[[\]{}]|[,:]|[^\s[\]{},:"]+/g) ?? [];
}

/** Indents JSON, with a line for each item. Numbers and names stay verbatim. */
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
