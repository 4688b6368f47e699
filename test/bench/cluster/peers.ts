/** What the benchmarks know of a cluster, whichever system it is. */

/** The peers of a cluster, normally three. The first one leads. */
export interface Peers {
  readonly name: string
  readonly apis: readonly string[]
  readonly gateways: readonly string[]
  /** The system's own command line, for the first peer. */
  readonly ctl: readonly string[]
  readonly folder: string
  /** Of all their processes that run. */
  pids(): readonly number[]
  /** Of the peers of Quorate among them. */
  quoratePids(): readonly number[]
  /** Starts the third peer, if `withoutThird` has left it out, and waits until it has joined. */
  startThird(): Promise<void>
  /** Ends the last peer with SIGKILL. Only Quorate has this. */
  killLast?(): Promise<unknown>
  stop(): Promise<void>
}

export interface PeersInit {
  /** @default 3 */
  readonly count?: number
  /** The third peer is initialised, and does not run. */
  readonly withoutThird?: boolean
  /** The second peer of Quorate serves the IPFS proxy on this port. */
  readonly proxyPort?: number
  /** The peers of Quorate write CPU profiles to it. */
  readonly profileFolder?: string | undefined
}
