import assert from 'node:assert/strict'
import { it } from 'node:test'
import { bytesToFree } from '../../../src/features/files/disk-room.ts'

const GB = 1e9

it('frees history only if that makes room on a disk of 100 GB, and only about as much as is needed', () => {
  const cases: Record<string, [used: number, soft: number, freed: number, deficit?: number]> = {
    'there is room': [89, 50, 0],
    'history has filled the disk': [91, 50, 4],
    'other content has nearly filled it': [95, 5, 0],
    'that disk is full': [100, 5, 4],
    'there is less history than is needed': [100, 1, 1],
    'the current version does not fit without its history': [150, 40, 0],
    'the current version fits without it': [150, 70, 63],
    'another program has taken more than the history': [100, 1, 0, 2]
  }
  for (const [name, [used, soft, freed, deficit = 0]] of Object.entries(cases)) {
    const stat = { repoSizeBytes: used * GB, storageMaxBytes: 100 * GB, deficitBytes: deficit * GB }
    assert.equal(bytesToFree(stat, soft * GB), freed * GB, name)
  }
})
