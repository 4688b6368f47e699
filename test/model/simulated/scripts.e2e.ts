/** The model test on simulated clusters: exact replay, and the sequences that need the simulation's faults or checks. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { SIMULATED_SEQUENCES } from '../fixed-sequences.ts'
import { isFailure } from '../runner.ts'
import { formatScript, parseScript } from '../script.ts'
import { SimulatedRunner } from './runner.ts'

const runner = new SimulatedRunner(60_000)

/** @returns the trace of the simulation */
async function runWithFaults(text: string): Promise<string> {
  const result = await runner.run(parseScript(text))
  assert.match(formatScript(result.script), / (?:amid|blackout)/, 'no step with a fault has applied')
  assert.ok(!isFailure(result), `${result.verdict}: ${result.message}\n${result.logs}`)
  return result.trace
}

for (const text of SIMULATED_SEQUENCES.slice(0, -1))
  it(`keeps its promises amid the faults of a drawn sequence: ${text.split(';')[0]}`, async () => {
    await runWithFaults(text)
  })

it('repeats a drawn sequence with three servers and their faults exactly', async () => {
  const text = SIMULATED_SEQUENCES.at(-1)!
  assert.equal(await runWithFaults(text), await runWithFaults(text))
})

const SCRIPTS: Readonly<Record<string, string>> = {
  'keeps a dropped version through a collection and a restart, and restores it':
    'cluster; publish item=a keep=1; publish item=tiny keep=1; restart peer=1; gc; rollback dropped',
  'unpins a copy whose pin has moved and gone around a power failure':
    'cluster peers=2 client disks=2 quick-repin seed=3022; move-stalled item=a; rm item=a at=2 blackout',
  'releases retained content that it took over just before a power failure':
    'cluster keep-removed; add item=ab copies=1; rm item=ab; join; peers-rm peer=1; purge item=tiny blackout',
  'finds its server after a power failure right after the join':
    'cluster peers=2 client mirror disks=2 keep-removed seed=218205304; add item=ab at=1 copies=1 blackout',
  'keeps what is asked for while an import waits, and everything in a recovery':
    'cluster peers=3; add item=a; publish item=ab; state-import item=a meanwhile=pin-import; state-import item=ab peer=2; recover lose=raft',
  'changes a tree while one store is full, and removes while all are':
    'cluster peers=3 disks=2 keep-removed; tree-write item=a full=1; add item=tiny full=all; tree-rm full=all; rm item=tiny full=all; tree-purge full=all',
  'restores and purges one file of a synced folder':
    'cluster keep-removed; sync item=a; sync item=folder; gc; tree-history; tree-history purge; gc; tree-restore; backup',
  'does not list a restored file of a synced folder as removed':
    'cluster keep-removed; sync item=ab; sync item=ab; tree-restore; tree-history purge',
  'releases the shards of a replaced pin that was added again in shards':
    'cluster; add item=a; replace from=a item=a3 chain; add item=a3 shard',
  'keeps the shards of a replaced pin that is pinned again':
    'cluster; add item=a shard; replace from=a item=a3 chain; pin item=a',
  'restores the saved versions of a name that was just removed':
    'cluster; publish item=a keep=2; publish item=ab keep=2; backup names; publish item=a keep=1; name-rm; restore-backup names',
  'erases a shard that an earlier erasure has left for a file in the trash':
    'cluster keep-removed; add item=ab shard; rm item=ab; add item=a shard; erase item=a; add item=ab shard; erase item=ab',
  'keeps a shard that erased content shares with a file in the trash':
    'cluster keep-removed; add item=ab shard; rm item=ab; add item=a shard; erase item=a; gc; restore item=ab',
  'takes lost sharded content from an owner and for a name, once an operator has added it again':
    'cluster; add item=a shard; replace-disk peer=1 disk=1; add item=a shard; owner-add item=a; publish item=a',
  'repairs lost shards with a plain upload, a CAR file and an upload in parts':
    'cluster; add item=a shard; replace-disk peer=1 disk=1; add item=a; replace-disk peer=1 disk=1; add item=a car; replace-disk peer=1 disk=1; add item=a parted; gc; rm item=a',
  'repairs lost shards with the upload of an owner, also if the operators have no claim':
    'cluster; add item=a shard; replace-disk peer=1 disk=1; owner-add item=a; rm item=a; replace-disk peer=1 disk=1; owner-add item=a car; gc',
  'repairs lost shards with the upload of a version':
    'cluster; add item=a shard; replace-disk peer=1 disk=1; publish item=a; gc',
  'does not tell a new client of a member that was just removed':
    'cluster peers=2 client; add item=a; rebuild; sync item=ab at=2 checksum',
  'keeps a removed file after the retention period was set to zero':
    'cluster; tree-write item=a; tree-keep hours=1; tree-write item=ab; tree-keep hours=0; gc; restart; tree-restore',
  'lets the default history give way to a write, a pin and a lower quota, and keeps a firm version':
    'cluster; owner-set quota=1400000; tree-write tree-of=x item=a; tree-rm tree-of=x; tree-write tree-of=x path=/q; tree-keep tree-of=x path=/q hours=1; tree-restore tree-of=x; tree-rm tree-of=x; tree-write tree-of=x; tree-write tree-of=x item=a offset=3; tree-rm tree-of=x; owner-add item=ab; tree-write tree-of=x item=a; owner-unpin item=ab; tree-write tree-of=x item=a; tree-rm tree-of=x; owner-set quota=1000; gc; owner-set quota=0; tree-restore tree-of=x path=/q',
  'gives up no file of a tree that repair has moved away from its only holder':
    'cluster peers=2 client quick-repin; add item=tiny; drain peer=1; tree-copies copies=1; tree-write item=a at=2; undrain peer=1; gc; stop peer=2; tree-write path=/q; restart peer=2',
  'refuses to roll a name back to a version that is lost':
    'cluster; publish item=chunk keep=2; publish item=folder keep=2; damage item=chunk; deny item=chunk; rollback',
  "updates again from a replaced pin that is also in an owner's trash":
    'cluster keep-removed; owner-add item=a; owner-replace item=ab; pin item=ab; replace from=a item=a chain; replace from=a item=a3 chain',
  'publishes sharded content only when its shards have the further copies':
    'cluster peers=3; add item=folder copies=1 shard; gc; publish item=folder copies=2 by-cid',
  'keeps a direct pin when sharded content is restored whose shards are gone':
    'cluster; add item=a shard; rm item=a; pin item=a direct; gc; restore item=a',
  'takes a second update from a replaced pin whose content an owner has too':
    'cluster; add item=a; owner-add owner=y item=a; replace from=a item=a2; replace from=a item=a3 via=service',
  'reports the missing copies if an owner adds sharded content with more of them':
    'cluster peers=2; add item=a at=2 copies=1 shard; gc; owner-add owner=x item=a at=1 copies=2',
  'goes on following a name after the clock was set back':
    'cluster; follow item=a; gc amid=clock-jump for=7000; follow item=a3',
  'allocates to a server as soon as it is READY':
    'cluster peers=2 keep-removed; add item=a copies=2; rm item=a; recover lose=raft; restore item=a',
  'counts one block for a direct pin from a backup':
    'cluster keep-removed; owner-add item=a; owner-unpin item=a; owner-pin item=a direct; backup; owner-rm purge-trash',
  'keeps a share when the tree changes and another share of it ends':
    'cluster peers=2; tree-write item=a; share blackout; share at=2; tree-keep hours=0; snapshot-rm; gc; restart lose=index; backup',
  'answers a share only when it has its copies, although the tree has fewer':
    'cluster peers=3; tree-copies copies=1; tree-write item=a; share copies=3 amid=slow-link victim=2 after=1 for=5000',
  'erases the copy that WebDAV has stored with its time':
    'cluster disks=2 seed=1; tree-write path=/q at=1 item=a dav; add item=a at=1 copies=1; erase item=a at=1',
  'erases content that only a share keeps':
    'cluster; add item=a; tree-cp item=a; share; tree-keep hours=0; rm item=a; gc; erase item=a',
  'unpins the shards of a version that its name no longer keeps':
    'cluster; add item=ab expire=soon shard; publish item=ab keep=2; await-expiry; publish item=tiny keep=1',
  'restores a sharded version that its name no longer keeps':
    'cluster keep-removed; add item=ab expire=soon shard; publish item=ab; await-expiry; publish item=tiny keep=1; gc; restore item=ab',
  'keeps concurrent uploads and writes through a power failure, beside a storing member':
    'cluster peers=2 storing keep-removed; add-together blackout; tree-write; tree-write-together at=2 blackout; tree-restore',
  'keeps the leased copies of distant holders through collections and a power failure':
    'cluster peers=3 keep-removed far; tree-write blackout; tree-write at=2 under-gc=0; tree-write-together blackout',
  'rolls a tree back when the storing member has lost its copy too':
    'cluster peers=3 storing; tree-write; tree-public; tree-rollback peer=2',
  'rolls a tree back after a holder has rebuilt its index':
    'cluster peers=3; tree-write; restart peer=1 lose=index; tree-rollback peer=3',
  'takes an upload after a full store has got room again':
    'cluster storing disks=2 keep-removed quick-repin; tree-write path=/p at=1 item=ab offset=262140 full=1 under-gc=10; tree-rm path=/p at=1 full=1 under-gc=long; add-slowly item=a at=1 copies=1',
  'changes trees over WebDAV, and nothing with a failed condition or half a body':
    'cluster peers=2 client keep-removed; tree-write path=/d/r item=a dav=if-none-match; tree-write path=/d/r at=2 dav=if-match blackout; tree-write path=/d/r dav=stale; tree-write path=/d/r item=ab dav=cut; tree-mv keep dav; tree-write path=/q dav; tree-mv path=/q dav=no-overwrite; tree-mv path=/q at=2 dav=overwrite; tree-restore path=/d/r; tree-write tree-of=x at=2 dav; tree-write tree-of=x item=a dav=cut-chunked; tree-rm tree-of=x dav; gc; tree-restore tree-of=x',
  'keeps the writes on a client that the recovered server has missed':
    'cluster peers=2 client; tree-write; recover-behind peer=1',
  'drains and removes a holder of a tree that a writer keeps changing':
    'cluster peers=3; tree-write; drain peer=2 writer; undrain peer=2; peers-rm peer=1 writer',
  'takes writes while the link of the preferred leader loses large packets':
    'cluster peers=3; bad-link peer=leader priority=4',
  'never depends on a storing member':
    'cluster peers=2 storing; add item=a copies=1-2; tree-write; drain peer=1; restart-storing lose=ipfs',
  'withholds what a tree shares with a removed pin, until somebody publishes it again':
    'cluster peers=2 keep-removed; add item=a; tree-cp item=a; sync item=ab path=/q at=2; rm item=a; gc; pin item=a; owner-pin item=a; snapshot-folder; restart lose=index; owner-pin item=a as=public; owner-unpin item=a; gc; rm item=a; restore item=a; name-point',
  'keeps private and public content apart in a mirror and a backup':
    'cluster mirror; add item=tiny as=private; sync item=chunk; tree-public; snapshot-folder; tree-public; tree-write path=/q; snapshot; gc; backup',
  'keeps pins and the trash while the clock of a lone server jumps':
    'cluster keep-removed; add item=a expire=late; add item=tiny; rm item=tiny; gc amid=clock-jump for=3000'
}

for (const [name, script] of Object.entries(SCRIPTS))
  it(name, async () => {
    const { verdict, message, logs, script: applied } = await runner.run(parseScript(script))
    assert.equal(verdict, 'passed', `${message}\n${logs}`)
    assert.deepEqual(applied, parseScript(script))
  })
