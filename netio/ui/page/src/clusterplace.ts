// The state of the cluster view, which is in the URL. Members are given by their hexadecimal IDs.
import { go, link, place } from './state';

/** member and minutes select the charts, details a member's facts, and events=all the whole list. */
type Parameter = 'member' | 'minutes' | 'details' | 'events';

export const chosen = (parameter: Parameter): string => place.value.at[parameter] ?? '';

/** Sets one parameter. The empty value is the default. */
export function choose(parameter: Parameter, value: string) {
  go(link('cluster', { ...place.value.at, [parameter]: value }));
}
