/** `pin import`: pins all CIDs of a file in one request. A pin that exists keeps the options that its line and the flags do not state. */

import { createReadStream } from 'node:fs'
import { defaultPinOptions, encodeJson, pinAnswerCodec, pinRequestCodec } from '@quorate/client'
import type { Command } from '../command.ts'
import { CtlError, exitCodes } from '../io.ts'
import { printable } from '../layout.ts'
import { pinFlags, readPinFlags } from '../pin-flags.ts'
import { type ListEntry, readPinList } from '../pin-list/read-pin-list.ts'

/** Each object of a list can have other keys, and so another note. */
const MAX_NOTES = 100

export const pinImport: Command = {
  options: pinFlags,
  operands: { usage: '<file|->', min: 1, max: 1 },
  run: async (args, context) => {
    const { client, io, json, signal } = context
    const [path = '-'] = args.operands
    const options = { ...defaultPinOptions, ...readPinFlags(args) }
    const request = new ListRequest(JSON.parse(encodeJson(pinRequestCodec.encode({ cid: '', options }))))
    let [pinned, refused] = [0, 0]
    for await (const received of client.pinMany(request.lines(path), { signal, merge: true })) {
      const answer = { ...received, ...request.takeCorrection(received.line) }
      if (!json && answer.warning !== undefined) await context.warn(`line ${answer.line}: ${printable(answer.warning)}`)
      if (answer.error === '') pinned++
      else refused++
      if (json) await context.print(pinAnswerCodec, answer, () => '')
      else if (answer.error !== '')
        await io.writeErr(`line ${answer.line}: ${printable([answer.cid, answer.error].join(' ').trim())}\n`)
    }
    for (const [note, count] of request.notes)
      await io.writeErr(`note: ${printable(note)}${count === 0 ? '' : `: ${count}`}\n`)
    if (!json) await io.writeOut(`pinned ${pinned} CIDs\n`)
    if (refused > 0) {
      throw new CtlError(`${refused} of ${pinned + refused} lines were refused`, {
        doing: 'pinning',
        exitCode: exitCodes.refused
      })
    }
  }
}

/** What the answer to a line must say in place of what the peer says. */
interface Correction {
  readonly line: number
  readonly error?: string
}

/** Turns a file into the lines of `POST /pins`. */
class ListRequest {
  /** Each note, and how often it has occurred if it is counted. */
  readonly notes = new Map<string, number>()
  readonly #defaults: object
  /** By the number of the line in the request, until it is answered. */
  readonly #corrections = new Map<number, Correction>()

  /** @param defaults - the fields of the flags. Those of a line replace them */
  constructor(defaults: object) {
    this.#defaults = defaults
  }

  /** Empty lines keep the numbers equal to those of the file, unless a line of the file has several pins. */
  async *lines(path: string): AsyncGenerator<string> {
    let sent = 0
    try {
      for await (const entry of readPinList(path === '-' ? process.stdin : createReadStream(path))) {
        if ('note' in entry) this.#note(entry.note, entry.counted)
        else {
          while (++sent < entry.line) yield ''
          yield this.#lineOf(entry, sent)
        }
      }
    } catch (error) {
      throw new CtlError(`cannot read ${path}: ${(error as Error).message}`, { cause: error })
    }
  }

  #note(note: string, isCounted: boolean | undefined): void {
    if (isCounted) this.notes.set(note, (this.notes.get(note) ?? 0) + 1)
    else if (this.notes.size < MAX_NOTES) this.notes.set(note, 0)
  }

  #lineOf(entry: Exclude<ListEntry, { readonly note: string }>, sent: number): string {
    if ('error' in entry) {
      this.#corrections.set(sent, entry)
      // The peer refuses an empty object, so that the errors are printed in the order of the file.
      return '{}'
    }
    if (sent !== entry.line) this.#corrections.set(sent, { line: entry.line })
    return 'pin' in entry ? JSON.stringify({ ...this.#defaults, ...entry.pin }) : entry.invalidJson
  }

  takeCorrection(sent: number): Correction | undefined {
    const correction = this.#corrections.get(sent)
    this.#corrections.delete(sent)
    return correction
  }
}
