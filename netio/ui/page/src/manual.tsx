// Links to the manual.

const project = 'https://github.com/detcd/detcd/blob/HEAD/';

/** A text from a member, with its references to the manual as links. The rest stays text. */
export function Linked({ text = '' }: { text?: string }) {
  return <>{text.split(/(docs\/[a-z-]+\.md(?:#[a-z0-9-]+)?)/).map((part, i) => (
    i % 2 ? <a class="manual" href={project + part} target="_blank" rel="noreferrer">{part}</a>
      : part))}</>;
}
