// Secrets stay hidden until the user reveals them, for one key and until they leave it.
import { computed, signal } from '@preact/signals';
import { type Bytes } from './bytes';
import { place } from './state';
import { type Meaning } from './value';

/** Whether a key's value must be hidden. The rules are the command line's: decode.Read. */
export function isSecret(key: Bytes, value?: Meaning | null): boolean {
  return key.includes('/secrets/') || (value?.secret ?? false);
}

/** The key whose values may be shown. */
export const revealed = signal<Bytes | null>(null);

computed(() => `${place.value.view} ${place.value.at.key}`).subscribe(() => {
  revealed.value = null;
});

/** Stands in for a hidden value of the key name. */
export function Hidden({ name }: { name: Bytes }) {
  const reveal = (e: Event) => {
    // The button disappears, so its surroundings take the focus.
    (e.currentTarget as Element).closest<HTMLElement>('[tabindex]')?.focus({ preventScroll: true });
    revealed.value = name;
  };
  return (
    <div class="note warn">
      <strong>This is a secret.</strong> Its value is hidden.{' '}
      <button type="button" onClick={reveal}>Reveal secret</button>
    </div>
  );
}
