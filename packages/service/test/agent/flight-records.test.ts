/** Reloads and requested flight records do not delete the record of a halt. */

import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempDisposable, readdir, readFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it } from 'node:test'
import { openFlightRecords, recordOnSignal } from '../../src/agent/flight-records.ts'

it('keeps the record of a halt, however many records are requested', async () => {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'quorate-flight-'))
  const store = openFlightRecords(folder.path)
  const raft = { dumpFlightRecord: (reason: string) => store.save([Buffer.from(reason)]) }
  const halt = await raft.dumpFlightRecord('a halt')
  for (let count = 0; count < 5; count++) await recordOnSignal(raft, {})
  assert.equal(await readFile(halt, 'utf8'), 'a halt')
  const names = await readdir(join(folder.path, 'flight-records'))
  assert.equal(names.filter((name) => name.endsWith('.record')).length, 4)
})

it('writes no record for the reload of the systemd unit, but for the next signal', async () => {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'quorate-flight-'))
  const unit = await readFile(new URL('../../../../config/systemd/quorate@.service', import.meta.url), 'utf8')
  assert.match(unit, /^RuntimeDirectory=/m)
  const script = /^ExecReload=\/bin\/sh -c '(.*)'$/m.exec(unit)![1]!
  const env = { ...process.env, RUNTIME_DIRECTORY: folder.path }
  // The shell stands in for the daemon.
  assert.equal(spawnSync('/bin/sh', ['-c', `MAINPID=$$; ${script}`], { env }).signal, 'SIGUSR2')
  const raft = { dumpFlightRecord: async () => 'written' }
  assert.deepEqual([await recordOnSignal(raft, env), await recordOnSignal(raft, env)], [undefined, 'written'])
})
