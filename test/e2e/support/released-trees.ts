/** The trees, removed files, owners, names and shares in the folders from format 5 on: how they are made and checked. */

import assert from 'node:assert/strict'
import { mkdir, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { createClient, createShare, listShares, type QuorateClient } from '@quorate/client'
import { type Daemon, run } from './daemon.ts'

/** The archives must outlast their removed files' retention period. */
export const KEEP_REMOVED = '876000h'

export interface TreeManifest {
  readonly roots: readonly [ofOperators: string, ofOwner: string]
  /** Of the owner `ann`. It is valid only in the archived cluster. */
  readonly token: string
  readonly usedBytes: number
  readonly name: { readonly id: string; readonly site: string }
  /** Shares and the results of syncs exist from format 6 on. */
  readonly share?: string
  readonly firstSyncAtMs?: number
}

export const read = async (chunks: AsyncIterable<Uint8Array>): Promise<string> =>
  Buffer.concat(await Array.fromAsync(chunks)).toString()

/** Uses the command line of the peer's release. @param work - a folder for temporary files */
export async function makeTrees(peer: Daemon, work: string): Promise<TreeManifest> {
  const source = join(work, 'source')
  async function ctl(...words: string[]): Promise<string> {
    const env = { XDG_CACHE_HOME: join(work, 'cache') }
    const { code, stdout, stderr } = await run(peer.programs.ctl, ['--host', peer.api, ...words], { env })
    assert.equal(code, 0, `${words.join(' ')}: ${stdout}${stderr}`)
    return stdout.trim()
  }
  async function folderWith(files: Readonly<Record<string, string>>): Promise<string> {
    await rm(source, { recursive: true, force: true })
    await mkdir(source)
    for (const [name, text] of Object.entries(files)) await writeFile(join(source, name), text)
    return source
  }
  await ctl('owner', 'create', '--quota', '10MB', 'ann')
  let firstSyncAtMs = 0
  for (const tree of [['--owner', 'ann'], []]) {
    await ctl(
      ...tree,
      'sync',
      '--preserve=false',
      await folderWith({ same: 'same', changed: 'old', gone: 'gone' }),
      '/data'
    )
    firstSyncAtMs = Date.now()
    await ctl(
      ...tree,
      'sync',
      '--preserve=false',
      await folderWith({ same: 'same', changed: 'new', moved: 'moved' }),
      '/data'
    )
    await ctl(...tree, 'files', 'mv', '/data/moved', '/moved')
    for (const path of ['/removed', '/purged']) {
      await ctl(...tree, 'files', 'write', '--create', path, join(await folderWith({ file: path }), 'file'))
      await ctl(...tree, 'files', 'rm', path)
    }
    await ctl(...tree, 'files', 'purge', '/purged')
  }
  await ctl('--owner', 'ann', 'add', '--name', 'of ann', join(await folderWith({ file: 'of ann' }), 'file'))
  await ctl('name', 'create', 'www')
  const site = await ctl('add', '-rQ', await folderWith({ 'index.html': 'site' }))
  await ctl('name', 'publish', 'www', site)
  await ctl('files', 'write', '--create', '/shared', join(await folderWith({ file: 'shared' }), 'file'))
  await createShare(peer.client, { cid: (await peer.client.files.stat('/shared')).cid, path: '/shared' })
  await ctl('files', 'rm', '/shared')
  await ctl('files', 'purge', '/shared')
  const { client, api } = peer
  const { token } = await client.tokenCreate({ role: 'pin', owner: 'ann' })
  const ann = createClient({ baseUrl: api, token })
  const [share] = await Array.fromAsync(listShares(client))
  return {
    roots: [(await client.files.status()).root, (await ann.files.status()).root],
    token,
    usedBytes: (await client.owner('ann')).bytes,
    name: { id: (await client.names.list())[0]!.name, site },
    share: share!.id,
    firstSyncAtMs
  }
}

async function checkTree({ files, content }: QuorateClient, root: string, hasResults: boolean): Promise<void> {
  assert.equal((await files.status()).root, root)
  const removed = await Array.fromAsync(files.removed(), ({ path }) => path)
  // Without the results of syncs, only a list of the folder itself looks into its versions.
  const inner = hasResults ? ['/data/changed', '/data/gone', '/data/moved'] : []
  assert.deepEqual(removed.sort(), ['/data', ...inner, '/removed'])
  const [earlier] = await Array.fromAsync(files.removed('/data/changed'))
  assert.equal(await read(content.read(`/ipfs/${earlier!.cid}`)), 'old')
  assert.equal((await files.purge('/data/changed')).purged, 1)
  for (const path of ['/removed', '/data/gone']) await files.restore(path)
  await files.write('/new', 'written', { create: true })
  const paths = ['/data/same', '/data/changed', '/data/gone', '/moved', '/removed', '/new']
  const texts = await Array.fromAsync(paths, (path) => read(files.read(path)))
  assert.deepEqual(texts, ['same', 'new', 'gone', 'moved', '/removed', 'written'])
}

/** Call it after the peer has opened the archived folder and collected garbage. */
export async function checkTrees(peer: Daemon, manifest: TreeManifest): Promise<void> {
  const { roots, token, usedBytes, name, share, firstSyncAtMs } = manifest
  const [{ client }, ann] = [peer, createClient({ baseUrl: peer.api, token })]
  assert.equal((await client.owner('ann')).bytes, usedBytes)
  const [pin] = await Array.fromAsync(ann.allocations())
  assert.deepEqual([pin?.name, await read(ann.content.read(`/ipfs/${pin?.cid}`))], ['of ann', 'of ann'])
  assert.equal(await read(client.content.read(`/ipns/${name.id}/index.html`)), 'site')
  await client.names.publish('www', name.site)
  if (share !== undefined) {
    const [found] = await Array.fromAsync(listShares(client))
    assert.deepEqual([found?.id, await read(client.content.read(`/ipfs/${found?.cid}`))], [share, 'shared'])
    assert.equal(
      await read(client.content.read((await client.files.synced('/data/changed', firstSyncAtMs!)).path)),
      'old'
    )
  }
  for (const [at, tree] of [client, ann].entries()) await checkTree(tree, roots[at]!, share !== undefined)
}
