/**
 * Parses the lookups in `retry_join`. A lookup is an entry that is not an address, but says how to find addresses. It
 * is either `provider=aws key=value …`, in the syntax of Consul's cloud auto-join, or `exec=COMMAND`. The service runs
 * lookups in `cluster/members/lookup/`.
 *
 * A lookup may contain secrets. Messages therefore refer to it by {@link lookupLabel}, and never quote it in full.
 */

import { endpointUrl } from '@quorate/base'
import { faultOf } from '../errors.ts'

const ADDRESS_TYPES = ['private_v4', 'public_v4', 'public_v6'] as const
/** The keys whose values are not secret, and may appear in messages. */
const PUBLIC_KEYS = ['provider', 'tag_key', 'tag_value', 'region', 'addr_type', 'port', 'service']
const AWS_KEYS = [...PUBLIC_KEYS, 'endpoint', 'access_key_id', 'secret_access_key', 'session_token']
/** Maximum length of a lookup. It leaves room for an AWS session token, which has a few thousand characters. */
const MAX_CHARACTERS = 16_384
const USE_EXEC = 'Use exec=COMMAND with a program that prints the addresses'

export interface AwsCredentials {
  readonly accessKeyId: string
  readonly secretAccessKey: string
  readonly sessionToken: string | undefined
}

export interface AwsLookup {
  readonly kind: 'aws'
  readonly tagKey: string
  readonly tagValue: string
  readonly addressType: (typeof ADDRESS_TYPES)[number]
  readonly port: number | undefined
  readonly region: string | undefined
  readonly endpoint: string | undefined
  readonly credentials: AwsCredentials | undefined
}

export interface CommandLookup {
  readonly kind: 'exec'
  readonly program: string
  readonly args: readonly string[]
}

/** Whether the text is meant as a lookup rather than an address. This does not check that the lookup is valid. */
export const isLookup = (text: string): boolean => text.includes('=') && !/^\s*[/{]/.test(text)

/** The message with which a lookup is refused anywhere except in `retry_join` of the node's local configuration. */
export const ONLY_LOCAL =
  'provider= and exec= work only in --retry-join and --retry-join-wan, or their keys and variables, on the machine of the node'

/**
 * Parses a `provider=aws …` or `exec=COMMAND` entry.
 *
 * @throws {RangeError} if the entry is invalid. The message contains no secret
 */
export function parseLookup(text: string): AwsLookup | CommandLookup {
  if (text.length > MAX_CHARACTERS) throw new RangeError(`it has more than ${MAX_CHARACTERS} characters`)
  if (text.includes('\0')) throw new RangeError('it contains a null character')
  const [, command] = /^\s*exec\s*=(.*)$/s.exec(text) ?? []
  if (command === undefined) return awsLookup(parsePairs(text))
  const [program = '', ...args] = splitCommand(command)
  if (program === '') throw new RangeError('exec= names no command')
  if (program.includes('='))
    throw new RangeError('the name of the program has a "=". No shell is started, so use `env` to set a variable')
  return { kind: 'exec', program, args }
}

/** Returns the reason why a text is not a valid lookup, or undefined if it is valid. */
export const lookupFault = (text: string): string | undefined => faultOf(() => parseLookup(text))

/**
 * Returns a form of a `retry_join` entry that is safe to show in messages. It omits the credentials, the endpoint and
 * the arguments of a command. A plain address is returned unchanged.
 */
export function lookupLabel(text: string): string {
  if (!isLookup(text)) return text
  try {
    if (/^\s*exec\s*=/.test(text)) {
      const lookup = parseLookup(text)
      if (lookup.kind === 'exec') return `exec=${lookup.program}${lookup.args.length > 0 ? ' …' : ''}`
    }
    const pairs = [...parsePairs(text.slice(0, MAX_CHARACTERS))]
    const shown = pairs.filter(([key, value]) => PUBLIC_KEYS.includes(key) && !value.includes('='))
    const words = shown.map(([key, value]) => `${key}=${/^[^\s"\\]+$/.test(value) ? value : JSON.stringify(value)}`)
    return [...words, ...(shown.length < pairs.length ? ['…'] : [])].join(' ')
  } catch {
    return `${/^\s*(exec|provider)\s*=/.exec(text)?.[0].trim() ?? ''}…`
  }
}

/**
 * Splits the list of nodes to join that an environment variable contains. Commas and line breaks separate addresses. A
 * lookup may itself contain commas, so it extends to the end of its line.
 */
export function splitJoinList(text: string): string[] {
  return text.split('\n').flatMap((line) => {
    const pieces = line.split(',')
    const at = pieces.findIndex(isLookup)
    const items = at < 0 ? pieces : [...pieces.slice(0, at), pieces.slice(at).join(',')]
    return items.map((item) => item.trim()).filter((item) => item !== '')
  })
}

/** Combines the values of a repeated command-line option into one text that {@link splitJoinList} can split again. */
export function joinListText(values: readonly string[]): string {
  const items = values.flatMap((value) => splitJoinList(value.includes('=') ? value.replace(/[\r\n]/g, ' ') : value))
  return items.join(items.some(isLookup) ? '\n' : ',')
}

const QUOTED = /"(?:[^"\\]|\\.)*"/.source
/**
 * Matches one `key=value` pair. If a space follows the `=`, an unquoted value must not contain or be followed by
 * another `=`. Otherwise a key with an empty value would take the next pair as its value, and that pair may be a
 * secret.
 */
const PAIR = new RegExp(
  `\\s*(${QUOTED}|[^\\s="]+)\\s*=(?:\\s*(${QUOTED})|([^\\s"]\\S*)|\\s+([^\\s="]+)(?!\\s*=))(?=\\s|$)`,
  'gy'
)

/** Reads `key=value key="a \"quoted\" value"`. */
function parsePairs(text: string): ReadonlyMap<string, string> {
  const pairs = new Map<string, string>()
  let end = 0
  for (const [whole, written = '', quoted, bare, spaced] of text.matchAll(PAIR)) {
    const key = written.startsWith('"') ? unquote(written) : written
    if (pairs.has(key)) throw new RangeError(`it has ${keyName(key)} twice`)
    pairs.set(key, quoted === undefined ? (bare ?? spaced ?? '') : unquote(quoted))
    end += whole.length
  }
  const rest = text.slice(end).trim()
  if (rest === '') return pairs
  const [, key] = /^(\w+)\s*=/.exec(rest) ?? []
  if (key !== undefined) throw new RangeError(`${keyName(key)} has no value, or its quotes do not match`)
  const last = [...pairs.keys()].at(-1)
  const place = last === undefined ? 'its start' : `the text after the value of ${keyName(last)}`
  throw new RangeError(`${place} is not key=value. Put a value with spaces in double quotes`)
}

function unquote(quoted: string): string {
  try {
    return String(JSON.parse(quoted))
  } catch {
    throw new RangeError('a quoted value has an unknown escape. Write a backslash as \\\\')
  }
}

/** Names a key in an error message. A key that is not a plain word is not shown, because it may be part of a secret. */
const keyName = (key: string): string => (/^[a-z_-]{1,24}$/.test(key) ? `the key ${key}` : 'a key')

function awsLookup(pairs: ReadonlyMap<string, string>): AwsLookup {
  const get = (key: string): string | undefined => pairs.get(key) || undefined
  const refuse = (key: string, rule: string): RangeError => {
    const value = get(key) ?? ''
    return new RangeError(`${key}=${value.includes('=') ? '…' : value} ${rule}`)
  }
  if (get('provider') === undefined) throw new RangeError('it has neither provider= nor a leading exec=')
  if (get('provider') !== 'aws') throw refuse('provider', `is not built in, only provider=aws is. ${USE_EXEC}`)
  if ((get('service') ?? 'ec2') !== 'ec2') throw refuse('service', `is not built in, only service=ec2 is. ${USE_EXEC}`)
  const unknown = [...pairs.keys()].find((key) => !AWS_KEYS.includes(key))
  if (unknown !== undefined) throw new RangeError(`${keyName(unknown)} is not one of ${AWS_KEYS.join(', ')}`)

  const [tagKey, tagValue] = [get('tag_key'), pairs.get('tag_value')]
  if (tagKey === undefined || tagValue === undefined) throw new RangeError('provider=aws needs tag_key and tag_value')
  const addressType = ADDRESS_TYPES.find((type) => type === (get('addr_type') ?? 'private_v4'))
  if (addressType === undefined) throw refuse('addr_type', `is not one of ${ADDRESS_TYPES.join(', ')}`)
  const region = get('region')
  if (region !== undefined && !isRegion(region)) throw refuse('region', 'is not a region such as eu-west-1')
  const port = get('port')
  if (port !== undefined && (!/^[1-9]\d{0,4}$/.test(port) || Number(port) > 65_535))
    throw refuse('port', 'is not a port')
  const endpoint = get('endpoint')
  const [accessKeyId, secretAccessKey, sessionToken] = ['access_key_id', 'secret_access_key', 'session_token'].map(get)
  const isComplete = accessKeyId !== undefined && secretAccessKey !== undefined
  if (!isComplete && (accessKeyId ?? secretAccessKey ?? sessionToken) !== undefined)
    throw new RangeError('credentials need both access_key_id and secret_access_key')
  return {
    kind: 'aws',
    tagKey,
    tagValue,
    addressType,
    port: port === undefined ? undefined : Number(port),
    region,
    endpoint: endpoint === undefined ? undefined : endpointUrl(endpoint, 'endpoint'),
    credentials: isComplete ? { accessKeyId, secretAccessKey, sessionToken } : undefined
  }
}

/** Whether the text is valid as an AWS region. The check is strict because the region becomes part of a host name. */
export const isRegion = (text: string): boolean => /^[a-z0-9][a-z0-9-]{0,62}$/i.test(text)

const WORD = /\s*((?:[^\s"']|'[^']*'|"(?:[^"\\]|\\.)*")+)/gsy

/**
 * Splits a command into words at spaces, except inside single or double quotes. A backslash is an escape only inside
 * double quotes, and only before `"` or `\`.
 */
function splitCommand(command: string): string[] {
  const matches = [...command.matchAll(WORD)]
  if (matches.reduce((length, [whole]) => length + whole.length, 0) < command.trimEnd().length)
    throw new RangeError('the quotes of the command do not match')
  return matches.map(([, word = '']) =>
    word.replace(
      /'([^']*)'|"((?:[^"\\]|\\.)*)"/gs,
      (_, single: string | undefined, double: string) => single ?? double.replace(/\\(["\\])/g, '$1')
    )
  )
}
