/**
 * Runs a command in several datacenters concurrently, for `--dc dc1,dc2` or `--dc all`. Each result is printed under
 * the name of its datacenter. If one datacenter fails or does not respond, the command still runs in the others. Called
 * by `main.ts`.
 */

import type { Arguments } from './arguments.ts'
import type { Command } from './command.ts'
import { createContext, jsonIndentSpaces } from './context.ts'
import { CtlError, type ExitCode, exitCodes, type Io } from './io.ts'
import { printable } from './layout.ts'
import { reportFailure } from './report-failure.ts'

async function datacentersOf(args: Arguments, io: Io): Promise<readonly string[]> {
  const text = args.text('dc')
  if (text === 'all') {
    const { client, signal } = await createContext(args, io, '')
    return await Array.fromAsync(client.datacenters({ signal }), ({ name }) => name)
  }
  const names = text.split(',').map((name) => name.trim())
  if (names.includes('')) throw new CtlError(`option --dc contains an empty name: ${JSON.stringify(text)}`)
  return [...new Set(names)]
}

/**
 * Runs the command in each datacenter that `--dc` names, and prints the results.
 *
 * @returns the exit code of the first datacenter that failed, or 0 if none failed
 */
export async function runInEach(name: string, command: Command, args: Arguments, io: Io): Promise<ExitCode> {
  if (command.inSeveralDatacenters !== true || args.flag('watch')) {
    const what = args.flag('watch') ? `"${name}" with --watch` : `"${name}"`
    throw new CtlError(`${what} works in one datacenter at a time, and --dc is ${args.text('dc')}`)
  }
  const datacenters = await datacentersOf(args, io)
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
  return exitCode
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
