/**
 * Formats a log record of pino as a readable line: `<time>\t<LEVEL>\t<component>\t<message> field=value …`. This is the
 * format of IPFS Cluster without the source location. Called by `logger.ts`.
 *
 * Some logged values come from other machines. Control characters are escaped, so that a peer can neither forge log
 * lines nor send escape sequences to a terminal.
 */

/** The fields that are not appended as `field=value`. */
const columns: ReadonlySet<string> = new Set(['level', 'time', 'component', 'msg', 'pid', 'hostname'])

const levelNames: ReadonlyMap<unknown, string> = new Map([
  [20, 'DEBUG'],
  [30, 'INFO'],
  [40, 'WARN'],
  [50, 'ERROR'],
  [60, 'FATAL']
])

/** Formats one pino record, which is a line of JSON, as a line of text. */
export function formatLine(record: string): string {
  const fields = JSON.parse(record) as Readonly<Record<string, unknown>>
  const time = new Date(Number(fields.time)).toISOString()
  const level = levelNames.get(fields.level) ?? String(fields.level)
  const rest = Object.entries(fields)
    .filter(([name]) => !columns.has(name))
    .map(([name, value]) => ` ${escapeControls(name)}=${formatValue(value)}`)
  const message = escapeControls(String(fields.msg ?? ''))
  return `${time}\t${level}\t${escapeControls(String(fields.component ?? ''))}\t${message}${rest.join('')}\n`
}

function formatValue(value: unknown): string {
  // This is an error that pino has serialized. Its stack trace is left out, because it spans several lines.
  if (typeof value === 'object' && value !== null && 'type' in value && 'message' in value && 'stack' in value) {
    return JSON.stringify(`${String(value.type)}: ${String(value.message)}`)
  }
  // A single word needs no quotes. Colons and slashes are allowed in it, so that addresses are not quoted.
  if (typeof value === 'string' && /^[\w./:@+-]+$/.test(value)) return value
  return escapeControls(JSON.stringify(value))
}

function escapeControls(text: string): string {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: these characters are escaped here
  return text.replace(/[\u0000-\u001f\u007f-\u009f\u2028\u2029]/g, (character) => {
    if (character === '\n') return '\\n'
    return `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`
  })
}
