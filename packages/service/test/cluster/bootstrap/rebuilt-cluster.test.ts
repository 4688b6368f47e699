import assert from 'node:assert/strict'
import { mkdir, mkdtempDisposable } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { exists } from '@quorate/base/disk'
import type { Founding } from '@quorate/client/api'
import type { ServiceConfig } from '../../../../config/src/schema.ts'
import { backUpData } from '../../../src/cluster/bootstrap/back-up-data.ts'
import { keepContentOfClient, keepContentOfServer } from '../../../src/cluster/bootstrap/rebuilt-cluster.ts'
import { writeFoundingId } from '../../../src/node/data-folder/founding-file.ts'
import { bootstrapGroup, writeGroup } from '../../../src/node/data-folder/group-file.ts'
import { folderLayout } from '../../../src/node/data-folder/paths.ts'
import { silent } from '../consensus/fakes.ts'

/** The founding ID that the peer knows, the one of the cluster, and whether the cluster may remove the pins that the peer holds. */
const CASES: Readonly<Record<string, readonly [string | undefined, Founding | undefined, boolean]>> = {
  'the known founding ID': ['f1', { id: 'f1', foundedAtMs: 1 }, true],
  'no founding ID, as before': [undefined, undefined, true],
  'its first founding ID, after an upgrade': [undefined, { id: 'f1' }, true],
  'another founding ID': ['f1', { id: 'f2', foundedAtMs: 1 }, false],
  'no founding ID any more': ['f1', undefined, false],
  'a founding ID from its bootstrap, which the peer has never seen': [undefined, { id: 'f2', foundedAtMs: 1 }, false]
}

for (const role of ['client', 'server'])
  describe(`a ${role} that joins a cluster with its old cluster ID`, () => {
    for (const [what, [known, founding, isSame]] of Object.entries(CASES))
      it(`${isSame ? 'uses' : 'does not use'} its list of held pins if the cluster has ${what}`, async () => {
        await using temporary = await mkdtempDisposable(join(tmpdir(), 'quorate-rebuilt-'))
        const folder = temporary.path
        const raft = { dataFolder: join(folder, 'raft'), backupsRotate: 3 }
        const config = { folder, consensus: { raft } } as ServiceConfig
        const { tracker } = folderLayout(folder)
        await mkdir(tracker)
        await writeFoundingId(folder, known)
        if (role === 'client') await keepContentOfClient(config, { clusterId: 'c1', founding }, silent)
        else {
          await writeGroup(raft.dataFolder, bootstrapGroup('c1'))
          await backUpData(config)
          await keepContentOfServer(config, { clusterId: 'c1', founding }, silent)
        }
        assert.equal(await exists(tracker), isSame)
      })
  })
