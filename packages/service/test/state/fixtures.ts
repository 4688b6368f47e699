/** Pins and commands for the tests of `state/` and of the folders that use it. */

import { createHash } from 'node:crypto'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import type { Pin } from '@quorate/client/api'
import type { Command } from '@quorate/raft'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import { encodeOperation, type Operation } from '../../src/state/log/ops.ts'

/** Creates a folder that is deleted when the test ends. */
export async function temporaryFolder(t: TestContext): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-'))
  // The hooks that stop a writer of the folder run after this one.
  t.after(() => rm(folder, { recursive: true, force: true, maxRetries: 3 }))
  return folder
}

/** Returns a CID for a number. Odd numbers give version 0 CIDs. */
export function testCid(number: number): string {
  const digest = Digest.create(0x12, createHash('sha256').update(`content ${number}`).digest())
  return (number % 2 === 1 ? CID.createV0(digest) : CID.createV1(0x70, digest)).toString()
}

export function testPin(number: number, changes: Partial<Pin> = {}): Pin {
  return {
    cid: testCid(number),
    type: 'pin',
    replicationFactorMin: -1,
    replicationFactorMax: -1,
    name: '',
    mode: 'recursive',
    shardSizeBytes: 0,
    userAllocations: [],
    expireAtMs: undefined,
    metadata: {},
    pinUpdate: undefined,
    origins: [],
    allocations: [],
    maxDepth: -1,
    reference: undefined,
    timestampMs: 1_700_000_000_000,
    ...changes
  }
}

export function commands(firstIndex: number, operations: readonly Operation[]): Command[] {
  return operations.map((operation, position) => ({
    index: firstIndex + position,
    payload: encodeOperation(operation)
  }))
}

export async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = []
  for await (const item of items) all.push(item)
  return all
}

export async function* stream<T>(items: readonly T[]): AsyncGenerator<T> {
  yield* items
}
