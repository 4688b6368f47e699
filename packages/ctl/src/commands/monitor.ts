/** `monitor`: prints the log of the node until the user interrupts it, like `consul monitor`. Not a command of `ipfs-cluster-ctl`. */

import { logLevels } from '@quorate/client'
import type { Command } from '../command-table.ts'
import { likeConsul } from '../consul.ts'
import { CtlError } from '../io.ts'

const consulLevels: ReadonlyMap<string, string> = new Map([
  ['trace', 'debug'],
  ['err', 'error']
])

export const monitor: Command = {
  options: { 'log-level': { type: 'string', describe: `Lowest level to print: ${logLevels.join(', ')}` } },
  operands: { usage: '', min: 0, max: 0 },
  run: likeConsul('monitoring', async (args, { client, io, signal }) => {
    const word = args.text('log-level').toLowerCase() || 'info'
    const level = logLevels.find((known) => known === (consulLevels.get(word) ?? word))
    if (level === undefined)
      throw new CtlError(`option --log-level must be one of ${logLevels.join(', ')}, not ${word}`)
    try {
      for await (const { line } of client.log({ level, signal })) await io.writeOut(`${line}\n`)
    } catch (error) {
      // The user has pressed Ctrl-C.
      if (!signal.aborted) throw error
    }
  })
}
