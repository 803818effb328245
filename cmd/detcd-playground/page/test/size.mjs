// Prints the built page's size, and checks it against its limit.
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';

const maxMB = 10;
const built = fileURLToPath(new URL('../../../../dist/playground', import.meta.url));
const files = readdirSync(built, { recursive: true }).map((name) => join(built, name))
  .filter((file) => statSync(file).isFile());
const mb = files.reduce((sum, file) => sum + gzipSync(readFileSync(file)).length, 0) / 1e6;
console.log(`playground: size, as gzip packs it: ${mb.toFixed(2)} MB (at most ${maxMB})`);
if (mb > maxMB) process.exitCode = 1;
