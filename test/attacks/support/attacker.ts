/**
 * A process that knows the cluster's secret and says what it likes: it opens streams of any protocol, sends any frames on them, and makes
 * any calls. What it can say on the consensus protocols is in `forged-consensus.ts`.
 */

import { createHost, type HostInit } from '../../../packages/raft/test/support/libp2p-node.ts'
import { RawStream } from '../../../packages/raft/test/support/raw-stream.ts'
import type { RpcMethod } from '../../../packages/service/src/cluster/rpc/method.ts'
import type { RpcRequest, RpcResponse } from '../../../packages/service/src/cluster/rpc/methods.ts'
import { readPayload, writePayload } from '../../../packages/service/src/cluster/rpc/payloads.ts'
import { createRpc, type RpcEndpoint } from '../../../packages/wire/src/index.ts'
import type { Daemon } from '../../e2e/support/daemon.ts'

const RPC_PROTOCOL = '/quorate/rpc/1'

export interface AttackerInit {
  /** The cluster's secret, as it stands in `service.json`. */
  readonly secret: string
  /** The identity to appear with: that of a peer that was removed, for example. @default a new one */
  readonly privateKey?: HostInit['privateKey']
}

export class Attacker implements AsyncDisposable {
  readonly libp2p: Awaited<ReturnType<typeof createHost>>
  readonly #endpoints = new Map<string, RpcEndpoint>()

  private constructor(libp2p: Attacker['libp2p']) {
    this.libp2p = libp2p
  }

  static async open({ secret, privateKey }: AttackerInit): Promise<Attacker> {
    const key = privateKey === undefined ? {} : { privateKey }
    return new Attacker(await createHost({ secret: Buffer.from(secret, 'hex'), ...key }))
  }

  get id(): string {
    return this.libp2p.peerId.toString()
  }

  /** Opens a stream of a protocol. Nothing is sent on it yet. */
  openStream(daemon: Daemon, protocol: string): Promise<RawStream> {
    return RawStream.open(this.libp2p, daemon.address, protocol)
  }

  /** Makes a call of a protocol that consists of calls: `/quorate/rpc/1` or `/quorate/bulk/1`. Errors as of `RpcEndpoint.call`. */
  call(
    daemon: Pick<Daemon, 'address'>,
    protocol: string,
    method: string,
    request: Uint8Array,
    timeoutMs = 10_000
  ): Promise<Uint8Array> {
    let endpoint = this.#endpoints.get(protocol)
    if (endpoint === undefined) {
      endpoint = createRpc({ libp2p: this.libp2p, protocol, authorize: () => false })
      this.#endpoints.set(protocol, endpoint)
    }
    return endpoint.call(daemon.address, method, request, { timeoutMs })
  }

  /** Answers the calls of a protocol, from any peer. */
  async serve(protocol: string, answers: Readonly<Record<string, () => Uint8Array>>): Promise<void> {
    const endpoint = createRpc({ libp2p: this.libp2p, protocol, authorize: () => true })
    for (const [method, answer] of Object.entries(answers)) endpoint.handle(method, async () => answer())
    await endpoint.start()
    this.#endpoints.set(protocol, endpoint)
  }

  /** Makes a call of `/quorate/rpc/1` as a peer makes it. */
  async callRpc<M extends RpcMethod>(daemon: Daemon, method: M, request: RpcRequest<M>): Promise<RpcResponse<M>> {
    const answer = await this.call(daemon, RPC_PROTOCOL, method.name, writePayload(request))
    return readPayload(method, 'response', answer, daemon.id)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#endpoints.values()].map((endpoint) => endpoint.stop()))
    await this.libp2p.stop()
  }
}
