/**
 * The state machine of the full mode, in place of an application: a few registers, and a digest of every command in
 * order. The state is one file, which is replaced as a whole, so that index and content always belong together. Called
 * by the real driver.
 */

import { type FileSystem, writeFileAtomically } from '@quorate/base/disk'
import type { Index } from '../../../../raft/src/core/types.ts'
import type { Command, StateMachine, StateSnapshot } from '../../../../raft/src/ports.ts'
import { decodeCheckedJson, encodeCheckedJson } from '../../../../raft/src/storage/checked-json.ts'
import { mix32 } from '../../prng.ts'
import { registerOf } from '../applier.ts'
import { emptyState, type StateImage } from '../disk.ts'
import { serialOf } from '../sessions.ts'

const FOLDER = '/state'
const FILE = 'registers.json'
const INDEX_FILE = 'index.json'
const CHUNK_BYTES = 48

/** The state cannot be read. The application must rebuild it. */
class StateDamagedError extends Error {
  override readonly name = 'StateDamagedError'
}

export interface RegisterMachineInit {
  readonly fileSystem: FileSystem
  /** Waits as long as a call takes in a real application. */
  readonly delay: () => Promise<void>
  /** Called with each new state. */
  readonly onState: (state: StateImage) => void
  /** Planted bugs: the index is in a separate file; commands are answered before they are applied. */
  readonly indexApart: boolean
  readonly answersEarly: boolean
}

/** The result of a command is the number that it wrote. */
export class RegisterMachine implements StateMachine<number> {
  state: StateImage
  readonly #init: RegisterMachineInit
  /** Resolves when all commands that were answered early are applied. */
  #behind: Promise<void> = Promise.resolve()

  private constructor(init: RegisterMachineInit, state: StateImage) {
    this.#init = init
    this.state = state
  }

  /** @throws {StateDamagedError} when the state cannot be read */
  static async open(init: RegisterMachineInit): Promise<RegisterMachine> {
    const { fileSystem, indexApart } = init
    await fileSystem.makeFolder(FOLDER)
    let state = (await readChecked(fileSystem, FILE)) as StateImage | undefined
    if (indexApart && state !== undefined) {
      const index = (await readChecked(fileSystem, INDEX_FILE)) as Index | undefined
      state = { ...state, index: index ?? 0 }
    }
    return new RegisterMachine(init, state ?? emptyState())
  }

  appliedIndex(): Index {
    return this.state.index
  }

  digest(): number {
    return this.state.digest
  }

  async discard(): Promise<void> {
    const { fileSystem } = this.#init
    for (const name of [FILE, INDEX_FILE]) await fileSystem.remove(`${FOLDER}/${name}`)
    await fileSystem.syncFolder(FOLDER)
  }

  async apply(commands: readonly Command[], throughIndex: Index): Promise<readonly number[]> {
    const results = commands.map(({ payload }) => serialOf(payload))
    if (this.#init.answersEarly) {
      this.#behind = this.#behind.then(async () => {
        await this.#init.delay()
        this.#take(commands, throughIndex)
      })
      return results
    }
    await this.#init.delay()
    this.#take(commands, throughIndex)
    return results
  }

  #take(commands: readonly Command[], throughIndex: Index): void {
    let { digest } = this.state
    const registers = this.state.registers.slice()
    for (const { index, payload } of commands) {
      const serial = serialOf(payload)
      digest = mix32(mix32(digest ^ index) ^ serial)
      registers[registerOf(serial)] = serial
    }
    this.#stand({ index: throughIndex, digest, registers })
  }

  #stand(state: StateImage): void {
    this.state = state
    this.#init.onState(state)
  }

  async flush(): Promise<Index> {
    await this.#behind
    const { state } = this
    await this.#save(state)
    return state.index
  }

  async #save(state: StateImage): Promise<void> {
    const { fileSystem, indexApart } = this.#init
    await writeFileAtomically(fileSystem, FOLDER, FILE, encodeCheckedJson(state))
    if (indexApart) await writeFileAtomically(fileSystem, FOLDER, INDEX_FILE, encodeCheckedJson(state.index))
  }

  async snapshot(): Promise<StateSnapshot> {
    await this.#behind
    const { state } = this
    const bytes = Buffer.from(JSON.stringify(state))
    return {
      index: state.index,
      async *chunks() {
        for (let at = 0; at < bytes.length; at += CHUNK_BYTES) yield bytes.subarray(at, at + CHUNK_BYTES)
      },
      async close() {}
    }
  }

  async restore(index: Index, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const parts = await Array.fromAsync(chunks)
    const state = JSON.parse(Buffer.concat(parts).toString()) as StateImage
    if (state.index !== index) throw new Error(`The snapshot at ${index} holds a state at ${state.index}`)
    await this.#save(state)
    this.#stand(state)
  }
}

async function readChecked(fileSystem: FileSystem, name: string): Promise<unknown> {
  const bytes = await fileSystem.readFile(`${FOLDER}/${name}`)
  if (bytes === undefined) return undefined
  const content = decodeCheckedJson(bytes)
  if (content === undefined) throw new StateDamagedError(`${name} is damaged`)
  return content
}
