/**
 * The options that all commands share. Their short forms are valid only before the command, because a command may use
 * the same letter: `-s` means `--https` before `add`, and `--chunker` after it.
 */

import { errorInLines } from '@quorate/base/printable'
import { closestWords, didYouMean } from '@quorate/base/suggest'
import type { Options } from 'yargs'
import { CtlError } from './io.ts'

export const programName = 'quorate-ctl'
export const defaultPort = 9094
export const defaultHost = `/ip4/127.0.0.1/tcp/${defaultPort}`

interface GlobalOption extends Options {
  /** Alternative names of the option. Single-letter names are valid only before the command. */
  readonly alias?: string[]
  readonly type: 'string' | 'boolean'
}

const globals: Readonly<Record<string, GlobalOption>> = {
  host: {
    alias: ['l'],
    type: 'string',
    defaultDescription: defaultHost,
    describe:
      'Address of the API: host:port, URL or multiaddr. Several can be separated by commas and are tried in order [environment: QUORATE_HOST]'
  },
  https: { alias: ['s'], type: 'boolean', describe: 'Use HTTPS' },
  'no-check-certificate': { type: 'boolean', describe: 'Accept any TLS certificate' },
  encoding: { alias: ['enc'], type: 'string', default: 'text', describe: 'Output format: text or json' },
  style: {
    type: 'string',
    defaultDescription: 'auto',
    describe:
      'Style of text output: table, classic (as ipfs-cluster-ctl), or auto for tables in a terminal only [environment: QUORATE_STYLE]'
  },
  timeout: {
    alias: ['t'],
    type: 'string',
    default: '0',
    describe:
      'Time limit for a request, including uploads, such as 90s or 5m. A plain number means seconds. 0: no limit'
  },
  proxy: { type: 'string', describe: 'Reach the peer through the HTTP or HTTPS proxy at this URL' },
  'limit-rate': { type: 'string', describe: 'Send at most this many bytes per second to the peer, such as 2MB' },
  dc: {
    alias: ['datacenter'],
    type: 'string',
    describe: 'Ask this datacenter instead. To pin, unpin, recover or show a pin in several: a,b or all'
  },
  debug: { alias: ['d'], type: 'boolean', describe: 'Log requests to standard error' },
  'basic-auth': {
    type: 'string',
    describe:
      '<user>[:<password>]. Enables HTTPS, unless --force-http is given or --host is an http:// URL [environment: CLUSTER_CREDENTIALS]'
  },
  token: {
    type: 'string',
    describe:
      'An access token of the cluster. Enables HTTPS, unless the peer is on this machine or --host is an http:// URL [environment: QUORATE_TOKEN]'
  },
  owner: { type: 'string', describe: 'As an admin, act as this owner. A new token or upload URL belongs to it' },
  'force-http': { alias: ['f'], type: 'boolean', describe: 'Send credentials without HTTPS' },
  help: { alias: ['h'], type: 'boolean', describe: 'Show help' },
  version: { alias: ['v'], type: 'boolean', describe: 'Show the version of this program' }
}

/**
 * Returns the definitions of the global options for yargs.
 *
 * @param short - whether to include the single-letter forms, which are valid only before the command
 */
export function globalOptions({ short }: { readonly short: boolean }): Record<string, Options> {
  const group = 'Global options:'
  return Object.fromEntries(
    Object.entries(globals).map(([name, option]) => {
      const alias = (option.alias ?? []).filter((other) => short || other.length > 1 || other === 'h')
      return [name, { ...option, alias, group }]
    })
  )
}

/** Returns a suggestion for the first unknown long option in `words`, or `''` if none is similar. */
export function suggestOption(words: readonly string[], options: Readonly<Record<string, Options>>): string {
  const known = Object.entries(options).flatMap(([name, { alias = [] }]) => [name, alias].flat())
  const typed = words.flatMap((word) => /^--?([a-z][^=]+)/i.exec(word)?.[1] ?? []).find((name) => !known.includes(name))
  return didYouMean(closestWords(typed ?? '', known).map((name) => `--${name}`))
}

function findGlobal(name: string): [string, GlobalOption] | undefined {
  return Object.entries(globals).find(([long, { alias }]) => long === name || alias?.includes(name))
}

/**
 * Splits a command line into the leading global options and the rest. Short forms of the global options are replaced by
 * their long forms.
 *
 * @throws {CtlError} if an option is unknown or has no value
 */
export function expandLeadingFlags(words: readonly string[]): { flags: string[]; rest: string[] } {
  const flags: string[] = []
  let at = 0
  for (; at < words.length; at++) {
    const word = words[at] as string
    if (!word.startsWith('-') || word === '-') break
    if (word === '--') {
      at++
      break
    }
    const [, name = '', value] = /^--?([^=]*)(?:=(.*))?$/s.exec(word) ?? []
    const found = findGlobal(name)
    if (found === undefined)
      throw errorInLines(
        (text) => new CtlError(text),
        [
          `unknown global option ${word}. Put the options of a command after the command`,
          suggestOption([word], globals)
        ]
      )
    const [long, { type }] = found
    if (type === 'boolean') flags.push(value === undefined ? `--${long}` : `--${long}=${value}`)
    else {
      const given = value ?? words[++at]
      if (given === undefined) throw new CtlError(`option ${word} needs a value`)
      flags.push(`--${long}=${given}`)
    }
  }
  return { flags, rest: words.slice(at) }
}
