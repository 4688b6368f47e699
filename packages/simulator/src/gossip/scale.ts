/**
 * Measures how the cost of gossip, and the time until all members know of a change, depend on the size of the group.
 */

import type { GossipOptions } from '../../../gossip/src/core/options.ts'
import { GossipGroup, type GossipGroupInit, type Traffic } from './group.ts'

export interface ScaleInit {
  readonly seed: number
  readonly size: number
  /** Share of the messages that are lost, in millionths. */
  readonly loss: number
  readonly options?: Partial<GossipOptions>
  readonly datacenters?: GossipGroupInit['datacenters']
  /** How often each kind of change is made. The worst time counts. */
  readonly repeats: number
}

export interface ScaleReport {
  readonly size: number
  readonly connections: { readonly mean: number; readonly most: number }
  /** What each node sends in a second while nothing changes. */
  readonly messagesPerSecond: number
  readonly bytesPerSecond: number
  /** Connections that each node opens in a minute while nothing changes. */
  readonly dialsPerMinute: number
  /** Running nodes that were listed as failed. */
  readonly falseFailures: number
  /** Milliseconds until all members knew of it; infinite if some did not within a minute. */
  readonly killedMs: number
  readonly pausedMs: number
  readonly leftMs: number
  readonly joinedMs: number
}

const SETTLE_MS = 15_000
const MEASURE_MS = 30_000
const LIMIT_MS = 60_000

export function measureScale(init: ScaleInit): ScaleReport {
  const { size, repeats } = init
  const group = new GossipGroup(init)
  group.run(SETTLE_MS)
  const before: Traffic = { ...group.traffic }
  let connections = group.connections()
  const samples = [connections]
  for (let i = 0; i < 3; i++) {
    group.run(MEASURE_MS / 3)
    connections = group.connections()
    samples.push(connections)
  }
  const { messages, bytes, dials } = group.traffic
  const perNodeSecond = 1000 / MEASURE_MS / size
  const counts = samples.flat()

  const worst = { killed: 0, paused: 0, left: 0, joined: 0 }
  const time = (kind: keyof typeof worst, subject: number, status: 'alive' | 'failed' | 'left'): void => {
    const tookMs = group.runUntil(() => group.allSee(subject, status), LIMIT_MS) ?? Number.POSITIVE_INFINITY
    worst[kind] = Math.max(worst[kind], tookMs)
  }
  for (let i = 0; i < repeats; i++) {
    const subject = 1 + i
    group.pause(subject)
    time('paused', subject, 'failed')
    group.resume(subject)
    group.runUntil(() => group.allSee(subject, 'alive'), LIMIT_MS)
    group.kill(subject)
    time('killed', subject, 'failed')
    group.restart(subject)
    group.runUntil(() => group.allSee(subject, 'alive'), LIMIT_MS)
    group.leave(subject)
    time('left', subject, 'left')
    group.kill(subject)
    time('joined', group.join(0), 'alive')
  }
  return {
    size,
    connections: {
      mean: counts.reduce((sum, count) => sum + count, 0) / counts.length,
      most: counts.reduce((most, count) => Math.max(most, count), 0)
    },
    messagesPerSecond: (messages - before.messages) * perNodeSecond,
    bytesPerSecond: (bytes - before.bytes) * perNodeSecond,
    dialsPerMinute: (dials - before.dials) * perNodeSecond * 60,
    falseFailures: group.traffic.falseFailures,
    killedMs: worst.killed,
    pausedMs: worst.paused,
    leftMs: worst.left,
    joinedMs: worst.joined
  }
}
