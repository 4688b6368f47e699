/**
 * Runs a command line and returns its exit code. Only the code of the requested command is loaded. Errors are printed
 * in the format of `ipfs-cluster-ctl`.
 *
 * Global options have short forms only before the command, because commands use some of the same letters.
 */

import { escapeOutput } from '@quorate/base/printable'
import { Arguments } from './arguments.ts'
import type { Command, FoundCommand } from './command.ts'
import { findCommand } from './command-table.ts'
import { createContext } from './context.ts'
import { expandLeadingFlags, globalOptions, programName } from './global-options.ts'
import { CtlError, type ExitCode, exitCodes, type Io } from './io.ts'
import { reportFailure } from './report-failure.ts'

/**
 * Runs one command line. The returned promise never rejects.
 *
 * @param words - the arguments, without the paths of Node and of the program
 * @returns one of {@link exitCodes}
 */
export async function main(words: readonly string[], plain: Io): Promise<ExitCode> {
  const io = escaping(plain)
  const format = { json: false }
  try {
    return await run(words, io, format)
  } catch (error) {
    return await reportFailure(error, io, format.json)
  }
}

/**
 * Wraps `io` so that the control characters that JSON allows are escaped in all output. The layout functions escape
 * only the fields that they know to be untrusted. This wrapper covers the rest.
 */
function escaping(io: Io): Io {
  const { ask } = io
  const own: Partial<Io> = {
    writeOut: (text) => io.writeOut(escapeOutput(text)),
    writeErr: (text) => io.writeErr(escapeOutput(text)),
    ask: ask && ((question) => ask(escapeOutput(question)))
  }
  // Copy the property descriptors instead of the values, so that `columns` and `rows` remain getters for the current
  // terminal size.
  return Object.assign(Object.defineProperties({}, Object.getOwnPropertyDescriptors(io)) as Io, own)
}

async function run(words: readonly string[], io: Io, format: { json: boolean }): Promise<ExitCode> {
  const { flags, rest } = expandLeadingFlags(words)
  let [first, ...after] = rest
  const asksHelp = first === 'help' || first === 'h'
  if (asksHelp) [first, ...after] = after
  if (first === undefined) {
    const global = await Arguments.parse(flags, { options: globalOptions({ short: true }), usage: '', io })
    return global.flag('version')
      ? await printVersion(io)
      : await printHelp('', 'Command line client of a Quorate peer.', io)
  }
  const found = await findCommand([first, ...after])
  if (found === undefined) throw await (await import('./help.ts')).unknownCommand([first, ...after], first)
  if (found.type === 'group') return await printGroupHelp(found, io)
  const { name, describe, command } = found
  const operands = command.operands ?? { usage: '', min: 0, max: 0 }
  const args = await Arguments.parse([...flags, ...found.rest], {
    options: { ...inGroup('Options:', command.options), ...globalOptions({ short: false }) },
    usage: `${programName} ${name} ${operands.usage}\n\n${describe}`,
    io
  })
  // Read the output format first, so that errors in other options are printed in that format too.
  format.json = args.text('encoding') === 'json'
  if (asksHelp || args.flag('help')) {
    const examples = (command.examples ?? []).map((example) => `  ${programName} ${example}\n`).join('')
    await io.writeOut(`${await args.help()}\n${examples && `\nExamples:\n${examples}`}`)
    return exitCodes.ok
  }
  if (args.flag('version')) return await printVersion(io)
  checkOperands(name, operands, args.operands)
  if (args.text('dc') === 'all' || args.text('dc').includes(',')) {
    const { runInEach } = await import('./datacenters.ts')
    return await runInEach(name, command, args, io)
  }
  await command.run(args, await createContext(args, io, args.text('dc'), command.readsOwner !== true))
  return exitCodes.ok
}

function inGroup(group: string, options: Command['options'] = {}): Command['options'] {
  return Object.fromEntries(Object.entries(options).map(([name, option]) => [name, { ...option, group }]))
}

function checkOperands(
  name: string,
  { min, max, usage }: NonNullable<Command['operands']>,
  operands: readonly string[]
): void {
  if (operands.length >= min && operands.length <= max) return
  const count = operands.length === 0 ? 'none' : `${operands.length}: ${operands.join(' ')}`
  const wanted = max === 0 ? 'no arguments' : `the arguments ${usage}`
  throw new CtlError(`"${name}" takes ${wanted}, but was given ${count}`)
}

async function printGroupHelp({ name, describe, rest: [next] }: FoundCommand, io: Io): Promise<ExitCode> {
  if (next !== undefined && !next.startsWith('-'))
    throw await (await import('./help.ts')).unknownCommand([name, next], next)
  if (next !== undefined && next !== '--help' && next !== '-h')
    throw new CtlError(`"${name}" takes no option ${next}; it needs a command: ${programName} ${name} --help`)
  return await printHelp(`${name} `, describe, io)
}

/** Prints the help for the commands whose names begin with `prefix`. */
async function printHelp(prefix: string, describe: string, io: Io): Promise<ExitCode> {
  const { layoutCommands } = await import('./help.ts')
  const options = await Arguments.parse([], { options: globalOptions({ short: true }), usage: '', io })
  const parts = [
    `${programName} [global options] ${prefix}<command> [options] [arguments]`,
    describe,
    await layoutCommands(prefix, Math.min(io.columns || 100, 120)),
    (await options.help()).trim(),
    `${programName} ${prefix}<command> --help shows the options of a command, and examples.`
  ]
  await io.writeOut(`${parts.join('\n\n')}\n`)
  return exitCodes.ok
}

async function printVersion(io: Io): Promise<ExitCode> {
  const { readFileSync } = await import('node:fs')
  const manifest: unknown = JSON.parse(readFileSync(new URL('../package.json', import.meta.url), 'utf8'))
  await io.writeOut(`${programName} version ${(manifest as { version: string }).version}\n`)
  return exitCodes.ok
}
