/**
 * Runs a command in several datacenters concurrently, for `--dc dc1,dc2` or `--dc all`. Each result is printed under
 * the name of its datacenter. If one datacenter fails or does not respond, the command still runs in the others. Called
 * by `main.ts`.
 */

import { ApiError, TransportError } from '@quorate/client'
import type { Arguments } from './arguments.ts'
import type { Command } from './command.ts'
import { createContext, jsonIndentSpaces } from './context.ts'
import { CtlError, type ExitCode, exitCodes, type Io } from './io.ts'
import { printable } from './layout.ts'
import { reportFailure } from './report-failure.ts'

interface Selection {
  readonly datacenters: readonly string[]
  /** Says which datacenters `all` has left out, or may have left out. */
  readonly omission?: string | undefined
}

/**
 * Lists the datacenters that the peer knows. A datacenter whose servers were all stopped normally is not among them,
 * but its servers are still in the wide-area pool, with the status `left`.
 */
async function allDatacenters(args: Arguments, io: Io): Promise<Selection> {
  const { client, signal } = await createContext(args, io, '')
  const known = await Array.fromAsync(client.datacenters({ signal }))
  const datacenters = known.map(({ name }) => name)
  const doubt = 'cannot tell whether --dc all skips a stopped datacenter'
  try {
    let servers = await Array.fromAsync(client.members({ signal, wan: true }))
    if (servers.length === 0 && (await client.agent({ signal })).role === 'client') {
      // A client is not in the pool, but can ask a server of another datacenter. Its own datacenter is listed first.
      const other = known.slice(1).find(({ reachable }) => reachable)
      if (other === undefined) return { datacenters, omission: `${doubt}, because this peer is a client. Ask a server` }
      servers = await Array.fromAsync((await createContext(args, io, other.name)).client.members({ signal, wan: true }))
    }
    const stopped = [...new Set(servers.map(({ datacenter }) => datacenter)).difference(new Set(datacenters))].sort()
    if (stopped.length === 0) return { datacenters }
    return { datacenters, omission: `--dc all skipped ${stopped.join(', ')}, whose servers are all stopped` }
  } catch (error) {
    if (!(error instanceof ApiError || error instanceof TransportError)) throw error
    return { datacenters, omission: `${doubt}: ${error.message}` }
  }
}

async function datacentersOf(args: Arguments, io: Io): Promise<Selection> {
  const text = args.text('dc')
  if (text === 'all') return await allDatacenters(args, io)
  const names = text.split(',').map((name) => name.trim())
  if (names.includes('')) throw new CtlError(`option --dc contains an empty name: ${JSON.stringify(text)}`)
  return { datacenters: [...new Set(names)] }
}

/**
 * Runs the command in each datacenter that `--dc` names, and prints the results.
 *
 * @returns the exit code of the first datacenter that failed, or else `incomplete` if one may have been skipped
 */
export async function runInEach(name: string, command: Command, args: Arguments, io: Io): Promise<ExitCode> {
  if (command.inSeveralDatacenters !== true || args.flag('watch')) {
    const what = args.flag('watch') ? `"${name}" with --watch` : `"${name}"`
    throw new CtlError(`${what} works in one datacenter at a time, and --dc is ${args.text('dc')}`)
  }
  const { datacenters, omission } = await datacentersOf(args, io)
  const json = args.text('encoding') === 'json'
  const runs = datacenters.map(async (datacenter) => {
    const output: string[] = []
    const write = async (text: string): Promise<void> => void output.push(text)
    const own: Io = {
      ...io,
      columns: Math.max(0, io.columns - 2),
      writeOut: write,
      writeErr: json ? io.writeErr : write
    }
    try {
      await command.run(args, await createContext(args, own, datacenter))
      return { output, code: exitCodes.ok }
    } catch (error) {
      return { output, code: await reportFailure(error, own, json) }
    }
  })
  let exitCode: ExitCode = exitCodes.ok
  for (const [at, run] of runs.entries()) {
    const { output, code } = await run
    if (exitCode === exitCodes.ok) exitCode = code
    const datacenter = datacenters[at] as string
    await io.writeOut(
      json ? layoutJson(datacenter, output) : `${printable(datacenter)}:\n${indent(output.join(''), 2)}`
    )
  }
  if (omission === undefined) return exitCode
  const message = `${omission}. To use only some datacenters, name them: --dc ${datacenters.join(',')}`
  const code = await reportFailure(new CtlError(message, { exitCode: exitCodes.incomplete }), io, json)
  return exitCode === exitCodes.ok ? code : exitCode
}

const indent = (text: string, spaces: number): string => text.replaceAll(/^(?=.)/gm, ' '.repeat(spaces))

/**
 * Wraps the JSON results of one datacenter in an object. Each result is already JSON text and is inserted without
 * parsing, because parsing could round large numbers.
 */
function layoutJson(datacenter: string, values: readonly string[]): string {
  const list = values.map((value) => indent(value.trimEnd(), 2 * jsonIndentSpaces)).join(',\n')
  const inner = ' '.repeat(jsonIndentSpaces)
  const results = list === '' ? '[]' : `[\n${list}\n${inner}]`
  return `{\n${inner}"datacenter": ${JSON.stringify(datacenter)},\n${inner}"results": ${results}\n}\n`
}
