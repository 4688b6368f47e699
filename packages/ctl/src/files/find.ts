/** The command `files find`, which searches the tree for names. */

import { describeCutOff, type FindStep, findLimits, foundFileCodec, parseFindText } from '@quorate/client'
import { parseOption } from '../arguments.ts'
import { CtlError } from '../io.ts'
import { printable } from '../layout.ts'
import { type FilesCommand, readPath } from './operands.ts'

const MAX_WARNINGS = 20

const find: FilesCommand['run'] = async (args, { client, io, signal, print, warn }) => {
  const [name, path] = [parseOption('name', args.operands[0]!, parseFindText), readPath(args.operands[1])]
  const limit = args.has('limit') ? args.parsed('limit', parseLimit) : undefined
  let [found, skipped, isIncomplete] = [0, 0, false]
  let cutOff: FindStep['cutOff']
  for await (const step of client.files.find(path, name, { limit, signal })) {
    cutOff = step.cutOff
    if (step.match !== undefined) {
      found++
      await print(foundFileCodec, step.match, ({ path, type, cid, size }) => {
        const shown = printable(path) + (type === 'directory' ? '/' : '')
        return args.flag('long') ? `${shown}\t${cid}\t${type === 'directory' ? 0 : size}` : shown
      })
    }
    if (step.skipped === undefined) continue
    isIncomplete ||= step.skipped.errorCode !== 'content-denied'
    if (++skipped <= MAX_WARNINGS) await warn(`skipped ${step.skipped.path}: ${step.skipped.error}`)
  }
  if (skipped > MAX_WARNINGS) await warn(`skipped ${skipped - MAX_WARNINGS} more`)
  if (cutOff === 'limit' && limit !== undefined) await warn(`more names match than the limit of ${limit}`)
  else if (cutOff !== undefined)
    throw new CtlError(describeCutOff(cutOff) + (cutOff === 'limit' ? ', or raise --limit' : ''))
  if (isIncomplete) throw new CtlError('the search is incomplete, because some entries could not be read')
  if (found === 0 && io.stderrIsTty) await io.writeErr(`no name below ${printable(path)} matches\n`)
}

function parseLimit(text: string): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= findLimits.max) return Number(text)
  throw new SyntaxError(`${JSON.stringify(text)} is not a number from 1 to ${findLimits.max}`)
}

export const findCommand: FilesCommand = {
  name: 'files find',
  describe: 'Find the files and folders below a path whose names contain a text',
  examples: ['files find invoice', "files find -l '*.jpg' /photos"],
  options: {
    long: { alias: 'l', type: 'boolean', describe: 'Also show the CID and the size' },
    limit: { type: 'string', describe: `Stop after this many matches. Default: ${findLimits.default}` }
  },
  operands: { usage: '<name> [path]', min: 1, max: 2 },
  run: find
}
