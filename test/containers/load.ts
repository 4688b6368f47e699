/**
 * Continuous reads and writes against a cluster in a test bed. The requests come from `load-process.ts`, which runs in the bed because only there are
 * the cluster's addresses reachable. No request is repeated, so each failure is one that a user would have seen.
 */

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { type Background, type Bed, quote } from './bed.ts'

export interface Targets {
  /** URLs of the REST API, such as `http://quorate:9094`. Each upload goes to one of them. */
  readonly apis: readonly string[]
  /** URLs of the gateway. Each read goes to one of them. */
  readonly gateways: readonly string[]
  /** `user:password` for the API and the gateway. */
  readonly credentials?: string
}

export interface Counts {
  succeeded: number
  /** The time, the URL and the cause of each failure. */
  readonly failures: string[]
}

export interface Phase {
  readonly writes: Counts
  readonly reads: Counts
}

export interface Verification {
  readonly acknowledged: number
  /** The acknowledged files that are not pinned or cannot be read, each with the cause. */
  readonly lost: string[]
}

export type Command =
  | { readonly type: 'use'; readonly targets: Targets }
  | { readonly type: 'begin' | 'end' | 'verify' }
  | { readonly type: 'progress'; readonly reads: number; readonly writes: number }

export class Load {
  readonly #process: Background
  readonly #answers: AsyncIterator<string>
  #errors = ''

  private constructor(process: Background) {
    this.#process = process
    this.#answers = createInterface(process.child.stdout)[Symbol.asyncIterator]()
    process.child.stderr.setEncoding('utf8').on('data', (text: string) => {
      this.#errors += text
    })
  }

  /** @param node - the command that runs Node.js with the checkout visible, for example in a container */
  static async start(bed: Bed, targets: Targets, node = 'node'): Promise<Load> {
    const load = new Load(bed.start(`${node} ${quote(join(import.meta.dirname, 'load-process.ts'))}`))
    await load.use(targets)
    return load
  }

  /** Sends later requests to other URLs, or with another password. */
  async use(targets: Targets): Promise<void> {
    await this.#ask({ type: 'use', targets })
  }

  /**
   * Runs `action` under load, and returns what became of the requests. The phase goes on until ten more reads and writes have succeeded, so the
   * cluster must work at its end. No requests are sent between phases.
   */
  async during(action: () => Promise<unknown>): Promise<Phase> {
    await this.#ask({ type: 'begin' })
    try {
      await action()
      await this.progress({ reads: 10, writes: 10 })
    } catch (error) {
      await this.#ask({ type: 'end' })
      throw error
    }
    return this.#ask({ type: 'end' })
  }

  /** Like `during`, and fails if any request has failed. */
  async withoutFailures(action: () => Promise<unknown>): Promise<Phase> {
    const phase = await this.during(action)
    assert.deepEqual([...phase.writes.failures, ...phase.reads.failures], [], summarize(phase))
    return phase
  }

  /** Within a phase, waits until this many more requests have succeeded. Fails after five minutes. */
  async progress({ reads = 0, writes = 0 }): Promise<void> {
    await this.#ask({ type: 'progress', reads, writes })
  }

  /** Fails unless each acknowledged file is in the pinset, and a gateway returns its bytes. Returns the number of files. */
  async verify(): Promise<number> {
    const { acknowledged, lost } = await this.#ask<Verification>({ type: 'verify' })
    assert.deepEqual(lost, [])
    assert.ok(acknowledged > 0, 'no upload was acknowledged')
    return acknowledged
  }

  stop(): Promise<void> {
    return this.#process.stop()
  }

  async #ask<Answer>(command: Command): Promise<Answer> {
    this.#process.child.stdin.write(`${JSON.stringify(command)}\n`)
    const { done, value } = await this.#answers.next()
    if (done) throw new Error(`the load generator has ended:\n${this.#errors}`)
    const { answer, error } = JSON.parse(value)
    if (error !== undefined) throw new Error(error)
    return answer
  }
}

/** One line for `t.diagnostic`, followed by the first failures. */
export function summarize({ writes, reads }: Phase): string {
  const count = ({ succeeded, failures }: Counts) => `${failures.length} of ${succeeded + failures.length}`
  const first = [...writes.failures.slice(0, 5), ...reads.failures.slice(0, 5)]
  return [`${count(writes)} writes and ${count(reads)} reads failed`, ...first].join('\n')
}
