/**
 * Reads the pins of a Kubo daemon and their content, for `quorate-service migrate`. No call changes the daemon, or
 * makes it fetch a block.
 */

import type { AbortOptions } from '@quorate/base'
import type { CidString, MultiaddrString, PeerIdString, PinRoot } from '../types.ts'
import { Breaker } from './breaker.ts'
import { archiveOf, uploadTime } from './car-batch.ts'
import { parseEndpoint } from './endpoint.ts'
import { type KuboCall, type KuboCredentials, KuboRpc } from './rpc.ts'

const IDLE_TIMEOUT_MS = 5 * 60_000

/**
 * A read-only client for Kubo. All methods throw the same errors as `KuboRpc.stream`. Whoever creates the reader must
 * call `close`.
 */
export class KuboReader {
  readonly #rpc: KuboRpc

  /** @throws {Error} if the address is invalid */
  constructor(address: MultiaddrString, credentials: KuboCredentials) {
    this.#rpc = new KuboRpc(parseEndpoint(address), new Breaker(address), credentials)
  }

  close(): void {
    this.#rpc.close()
  }

  /** Returns Kubo's version. Kubo allows this call for any valid credentials, regardless of their `AllowedPaths`. */
  async version(options: AbortOptions): Promise<string> {
    return String((await this.#rpc.object('version', limited(options))).Version)
  }

  async id(options: AbortOptions): Promise<PeerIdString> {
    return String((await this.#rpc.object('id', limited(options))).ID)
  }

  /**
   * Runs a command and returns the first JSON object of the response. The caller must pass only commands that change
   * nothing in Kubo.
   */
  ask(command: string, call: Pick<KuboCall, 'args' | 'params' | 'signal'>): Promise<Readonly<Record<string, unknown>>> {
    return this.#rpc.object(command, { ...limited(call), args: call.args, params: call.params })
  }

  /**
   * Lists the recursive and direct pins, except the temporary pins with which a peer protects its uploads. The name is
   * empty before Kubo 0.26, which introduced pin names.
   */
  async *pins(options: AbortOptions): AsyncGenerator<PinRoot & { readonly name: string }> {
    for (const mode of ['recursive', 'direct'] as const) {
      const params = { type: mode, stream: 'true', names: 'true' }
      for await (const line of this.#rpc.lines('pin/ls', { ...limited(options), params })) {
        const { Cid: cid, Name: name } = (line ?? {}) as { Cid?: CidString; Name?: string }
        if (cid && uploadTime(cid) === undefined) yield { cid, mode, name: name ?? '' }
      }
    }
  }

  /** Streams the blocks of a pin as a CAR archive. */
  async *archive({ cid, mode }: PinRoot, options: AbortOptions): AsyncGenerator<Uint8Array> {
    const call = { ...limited(options), args: [cid], params: { offline: 'true' } }
    if (mode === 'recursive') return yield* this.#rpc.stream('dag/export', call)
    const bytes = Buffer.concat(await Array.fromAsync(this.#rpc.stream('block/get', call)))
    yield archiveOf([{ cid, bytes }])
  }
}

const limited = ({ signal }: Pick<KuboCall, 'signal'>): KuboCall => ({ signal, idleTimeoutMs: IDLE_TIMEOUT_MS })
