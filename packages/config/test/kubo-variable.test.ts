import assert from 'node:assert/strict'
import { mkdir, rm, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { describe, it, type TestContext } from 'node:test'
import { prepareDataFolder } from '../../service/src/agent/migrations/prepare.ts'
import { prepareAgentFolder } from '../../service/src/node/data-folder/agent-folder.ts'
import { initFolder } from '../../service/src/node/data-folder/init.ts'
import type { Environment } from '../src/environment.ts'
import { loadConfig } from '../src/load.ts'
import { temporaryFolder } from './temporary-folder.ts'

const KUBO = '/dns4/ipfs0/tcp/5001'
const withKubo = { CLUSTER_IPFSHTTP_NODEMULTIADDRESS: KUBO }

const init = (folder: string, env: Environment): Promise<boolean> =>
  initFolder({ folder, env, confirmOverwrite: async () => true, say: () => undefined })

async function embeddedFolder(context: TestContext): Promise<string> {
  const folder = await temporaryFolder(context)
  await init(folder, { CLUSTER_EMBEDDED_PINTIMEOUT: '7s' })
  return folder
}

/** The addresses that the connector and the proxy use, or `embedded`. */
async function nodeOf(folder: string, env: Environment): Promise<string> {
  const { ipfsConnector, api } = await loadConfig(folder, env)
  if (ipfsConnector.kind === 'embedded') return 'embedded'
  assert.equal(api.ipfsproxy?.nodeMultiaddress, ipfsConnector.nodeMultiaddress)
  return ipfsConnector.nodeMultiaddress
}

describe('CLUSTER_IPFSHTTP_NODEMULTIADDRESS', () => {
  it('is written into a new folder, unless it is empty or invalid', async (context) => {
    for (const create of [init, prepareAgentFolder]) {
      const [one, other] = [await temporaryFolder(context), await temporaryFolder(context)]
      await create(one, { CLUSTER_IPFSHTTP_NODEMULTIADDRESS: `${KUBO}\r` })
      assert.equal(await nodeOf(one, {}), KUBO)
      await assert.rejects(
        create(other, { CLUSTER_IPFSHTTP_NODEMULTIADDRESS: 'ipfs0:5001' }),
        /CLUSTER_IPFSHTTP_NODEMULTIADDRESS: "ipfs0:5001"/
      )
      await create(other, { CLUSTER_IPFSHTTP_NODEMULTIADDRESS: '' })
      assert.equal(await nodeOf(other, {}), 'embedded')
    }
  })

  it('replaces an embedded node without content, and the folder keeps that Kubo', async (context) => {
    const folder = await embeddedFolder(context)
    const config = await loadConfig(folder, withKubo)
    assert.equal(await nodeOf(folder, withKubo), KUBO)
    assert.equal(config.ipfsConnector.pinTimeoutMs, 7000)
    assert.match(config.warnings.join('\n'), /^this peer uses the Kubo at \S+ instead of the embedded.*$/)
    assert.equal(await nodeOf(folder, {}), 'embedded')

    await prepareDataFolder(config, console, context.signal)
    assert.equal(await nodeOf(folder, {}), KUBO)
    assert.match((await loadConfig(folder, {})).warnings.join(), /keeps the Kubo at .* delete \S+kubo-address/)
    await rm(join(folder, 'kubo-address'))
    assert.equal(await nodeOf(folder, {}), 'embedded')
  })

  it('does not replace an embedded node with content, also not by init', async (context) => {
    for (const name of ['ipfs/packs/00000001.pack', 'ipfs/blocks/AB/CIQAB.data']) {
      const folder = await embeddedFolder(context)
      await mkdir(dirname(join(folder, name)), { recursive: true })
      await writeFile(join(folder, name), 'a block')
      const { ipfsConnector, warnings } = await loadConfig(folder, withKubo)
      assert.equal(ipfsConnector.kind, 'embedded')
      assert.match(warnings.join('\n'), /^.*NODEMULTIADDRESS is ignored: the embedded IPFS node holds content.*$/)
      await init(folder, withKubo)
      assert.equal(await nodeOf(folder, {}), 'embedded')
    }
  })
})
