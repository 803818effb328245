// The one format of times: that of `detcdctl events`, in the browser's time zone.

const two = (n: number) => String(n).padStart(2, '0');

/** Such as 15:04:05. */
export function timeOfDay(unixMs: number): string {
  const at = new Date(unixMs);
  return [at.getHours(), at.getMinutes(), at.getSeconds()].map(two).join(':');
}

/** The time of day, after the date unless that is today's. */
export function clock(unixMs: number): string {
  const at = new Date(unixMs);
  if (at.toDateString() === new Date().toDateString()) return timeOfDay(unixMs);
  return `${at.getFullYear()}-${two(at.getMonth() + 1)}-${two(at.getDate())} ${timeOfDay(unixMs)}`;
}
