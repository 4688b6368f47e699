/**
 * `pin import`: pins all CIDs listed in a file, in a single request. If a pin already exists, it keeps every option
 * that neither its line in the file nor the command-line flags specify.
 */

import { createReadStream } from 'node:fs'
import { defaultPinOptions, encodeJson, type PinRequest, pinAnswerCodec, pinRequestCodec } from '@quorate/client'
import { hasShareMarks, isPrivateByDefault, shareMarks, withoutShareMarks } from '@quorate/client/api'
import type { Command } from '../command.ts'
import { CtlError, exitCodes } from '../io.ts'
import { printable } from '../layout.ts'
import { pinFlags, readPinFlags } from '../pin-flags.ts'
import type { PinFields } from '../pin-list/entry.ts'
import { type ListEntry, readPinList } from '../pin-list/read-pin-list.ts'

/**
 * Maximum number of distinct notes to print. Without a limit, every object in a JSON list could produce its own note
 * about ignored keys.
 */
const MAX_NOTES = 100

const LINKS_OFF = 'shares whose links stay off. Their content is pinned privately, and `link` makes new links'

export const command: Command = {
  examples: ['pin import pins.txt'],
  options: pinFlags,
  operands: { usage: '<file|->', min: 1, max: 1 },
  run: async (args, context) => {
    const { client, io, json, signal } = context
    const [path = '-'] = args.operands
    const given = readPinFlags(args)
    const options = { ...defaultPinOptions, ...given }
    const stated = Object.keys(given) as PinRequest['stated']
    const request = new ListRequest(JSON.parse(encodeJson(pinRequestCodec.encode({ cid: '', options, stated }))))
    let [pinned, refused, linksOff] = [0, 0, 0]
    const shares = new Set<string>()
    for await (const received of client.pinMany(request.lines(path), { signal, merge: true })) {
      const answer = { ...received, ...request.takeCorrection(received.line) }
      if (!json && answer.warning !== undefined) await context.warn(`line ${answer.line}: ${printable(answer.warning)}`)
      if (answer.error === '') pinned++
      else refused++
      if (request.shareLines.delete(received.line) && answer.error === '') shares.add(answer.cid)
      if (json) await context.print(pinAnswerCodec, answer, () => '')
      else if (answer.error !== '')
        await io.writeErr(`line ${answer.line}: ${printable([answer.cid, answer.error].join(' ').trim())}\n`)
    }
    for (const cid of shares) {
      const { pin } = await client.allocation(cid, { signal })
      if (!hasShareMarks(pin) || shareMarks.ended in pin.metadata) linksOff++
    }
    if (linksOff > 0) request.notes.set(LINKS_OFF, linksOff)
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

/**
 * Overrides fields in the peer's response to one request line: the line number in the file, and any error that was
 * found locally.
 */
interface Correction {
  readonly line: number
  readonly error?: string
}

/** Converts a file into the lines of a `POST /pins` request. */
class ListRequest {
  /** Maps each note for the user to its number of occurrences, or to 0 if its occurrences are not counted. */
  readonly notes = new Map<string, number>()
  /** The numbers of the request's lines that stand for shares. */
  readonly shareLines = new Set<number>()
  readonly #defaults: PinFields
  /** The corrections, keyed by line number in the request. Each is removed when the response to its line arrives. */
  readonly #corrections = new Map<number, Correction>()

  /** @param defaults - the pin options from the command-line flags. A line's own fields override them */
  constructor(defaults: PinFields) {
    this.#defaults = defaults
  }

  /**
   * Yields the lines of the request. Empty lines are inserted so that line numbers in the request match those in the
   * file. They still diverge if one line of the file contains several pins.
   */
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
      // Send an empty object as a placeholder. The peer rejects it, so the local error is printed in file order along
      // with the peer's errors.
      return '{}'
    }
    if (sent !== entry.line) this.#corrections.set(sent, { line: entry.line })
    return 'pin' in entry ? JSON.stringify(this.#withFlags(this.#withoutLink(entry.pin, sent))) : entry.invalidJson
  }

  /** A list cannot know whether a share has ended since. A live share keeps its marks, because metadata is merged. */
  #withoutLink(fields: PinFields, sent: number): PinFields {
    const metadata = { ...(fields.metadata as Record<string, string>) }
    if (!hasShareMarks({ cid: String(fields.cid), metadata })) return fields
    this.shareLines.add(sent)
    return { ...fields, metadata: withoutShareMarks(metadata) }
  }

  /**
   * `--private` applies to every line. `--public` applies to a private pin too, unless that stands for a tree or a
   * share, which `pin ls` lists along with the others.
   */
  #withFlags(fields: PinFields): object {
    const line = { ...this.#defaults, ...fields }
    const { private: isPrivate } = this.#defaults
    if (isPrivate === undefined) return line
    const { cid, name, metadata } = fields
    const described = { cid: String(cid), name: String(name), metadata: { ...(metadata as Record<string, string>) } }
    const stays = !isPrivate && fields.private === true && isPrivateByDefault(described)
    if (stays) this.#note('pins of trees and shares, which stay private', true)
    return { ...line, private: isPrivate || stays }
  }

  takeCorrection(sent: number): Correction | undefined {
    const correction = this.#corrections.get(sent)
    this.#corrections.delete(sent)
    return correction
  }
}
