/** White text is readable on each of them. */
const COLORS = ['#2563c9', '#0b7468', '#c8402a', '#a3356f', '#8a5600', '#7c46c8', '#3f6b1f'];

export const colorOf = (name: string) =>
  COLORS[[...name].reduce((sum, letter) => sum + letter.charCodeAt(0), 0) % COLORS.length];

export function Avatar({ name = '?' }: { name?: string }) {
  return <span className="avatar" aria-hidden data-initial={[...name][0]} style={{ background: colorOf(name) }} />;
}
