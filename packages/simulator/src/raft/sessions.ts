/**
 * Clients that use sessions: they number their commands, and repeat a command through any node until it is answered.
 * The state machine in `applier.ts` keeps the same session table as a real application.
 *
 * | command | bytes |
 * | --- | --- |
 * | plain | u32 serial number of the write, zeros |
 * | in a session | u32 serial number, 1, u32 session, u32 number in it, u32 answered through |
 * | opens a session | u32 0, 2 |
 */

import { SessionClient, type SessionCommand } from '../../../raft/src/sessions/session-client.ts'
import type { SessionStamp } from '../../../raft/src/sessions/session-table.ts'
import type { Prng } from '../prng.ts'
import type { SimActor } from './actor.ts'
import type { Linearizability, Operation } from './judges/linearizable.ts'
import type { Outcome } from './outcome.ts'
import type { SessionProfile } from './session-profile.ts'

const MARK = { inSession: 1, open: 2 } as const
const COMMAND_BYTES = 17

/** The most copies of one command. Then the client gives up. */
const MAX_COPIES = 8

export const openingCommand = (): Uint8Array => Uint8Array.of(0, 0, 0, 0, MARK.open)

function commandIn(serial: number, { session, sequence, answeredThrough }: SessionStamp): Uint8Array {
  const bytes = new Uint8Array(COMMAND_BYTES)
  const view = new DataView(bytes.buffer)
  view.setUint32(0, serial, true)
  bytes[4] = MARK.inSession
  view.setUint32(5, session, true)
  view.setUint32(9, sequence, true)
  view.setUint32(13, answeredThrough, true)
  return bytes
}

const readU32 = (bytes: Uint8Array, at: number): number =>
  ((bytes[at] ?? 0) | ((bytes[at + 1] ?? 0) << 8) | ((bytes[at + 2] ?? 0) << 16) | ((bytes[at + 3] ?? 0) << 24)) >>> 0

/** The serial number of the write. 0 for a command that opens a session. */
export const serialOf = (payload: Uint8Array): number => readU32(payload, 0)

/** The part of a command that concerns sessions. */
export function sessionPart(payload: Uint8Array): SessionStamp | 'opens' | undefined {
  if (payload[4] === MARK.open) return 'opens'
  if (payload[4] !== MARK.inSession) return undefined
  return { session: readU32(payload, 5), sequence: readU32(payload, 9), answeredThrough: readU32(payload, 13) }
}

/** A write that is not answered yet. */
interface SessionWrite {
  readonly client: SessionClient
  readonly command: SessionCommand
  readonly serial: number
  readonly call: Operation
  copies: number
  over: boolean
}

export interface SessionWritersInit {
  readonly profile: SessionProfile
  readonly prng: Prng
  readonly registers: Linearizability
  readonly whom: (prng: Prng) => SimActor
  /** Runs the job after a while, unless the workload has stopped. */
  readonly later: (delayUs: number, job: () => void) => void
  /** Returns a serial number for a write outside of a session. */
  readonly nextSerial: () => number
  readonly registerOf: (serial: number) => number
}

export class SessionWriters {
  readonly #init: SessionWritersInit
  readonly #clients: SessionClient[]
  /** The clients that are opening a session. */
  readonly #opening = new Set<SessionClient>()

  constructor(init: SessionWritersInit) {
    this.#init = init
    const { clients, limits } = init.profile
    this.#clients = Array.from({ length: clients }, () => new SessionClient(limits.maxWindow))
  }

  /** Makes a client write. Opens a session first if the client has none. */
  act(): void {
    const { prng, registers, nextSerial, registerOf } = this.#init
    const client = prng.pick(this.#clients)
    if (client.session === undefined) {
      this.#open(client)
      return
    }
    const command = client.begin()
    if (command === undefined) return
    const serial = nextSerial()
    const call = registers.called(registerOf(serial), serial)
    this.#again({ client, command, serial, call, copies: 0, over: false })
  }

  #open(client: SessionClient): void {
    const { prng, whom } = this.#init
    if (this.#opening.has(client)) return
    this.#opening.add(client)
    whom(prng).requests.propose([openingCommand()], (outcome) => {
      this.#opening.delete(client)
      if (outcome.type === 'acknowledged' && client.session === undefined) client.opened(outcome.index)
    })
  }

  /** Sends another copy to a different node, unless the command has been answered. */
  #again(write: SessionWrite): void {
    const { prng, whom, later, profile } = this.#init
    if (write.over) return
    if (write.copies === MAX_COPIES) {
      this.#settle(write)
      return
    }
    write.copies++
    whom(prng).requests.propose([commandIn(write.serial, write.command.stamp())], (outcome) =>
      this.#heard(write, outcome)
    )
    later(1 + prng.exponential(profile.meanPatienceUs), () => this.#again(write))
  }

  #heard(write: SessionWrite, outcome: Outcome): void {
    if (write.over) return
    if (outcome.type === 'acknowledged') {
      this.#init.registers.answered(write.call)
      this.#settle(write)
    } else if (outcome.type === 'expired') {
      write.client.expired(write.command.stamp().session)
      // The refusal means that this copy changed nothing. Earlier and later copies may still have been applied.
      this.#settle(write)
    }
  }

  #settle(write: SessionWrite): void {
    write.over = true
    write.command.end()
  }
}
