/** What an owner does on the command line with only a token and the address of the REST API. For `reverse-proxy.e2e.ts`. */

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { promisify } from 'node:util'
import { defaultPrograms } from './daemon.ts'

interface Place {
  readonly baseUrl: string
  readonly adminToken: string
  readonly gatewayUrl: string
  /** A folder for the files of the test. */
  readonly folder: string
}

/** Describes everything in a folder that `get` must restore. */
function snapshot(folder: string): unknown[] {
  return ['', ...fs.readdirSync(folder, { recursive: true, encoding: 'utf8' }).sort()].map((name) => {
    const path = join(folder, name)
    const stat = fs.lstatSync(path, { bigint: true })
    const content = stat.isFile() ? fs.readFileSync(path, 'base64') : stat.isSymbolicLink() && fs.readlinkSync(path)
    return { name, mode: stat.mode, mtimeMs: stat.mtimeMs, content }
  })
}

export function contentCommandTests(place: () => Place): void {
  it('lets an owner upload a folder, find it, read and share a picture, and get the folder back', async () => {
    const { baseUrl, adminToken, gatewayUrl, folder } = place()
    const [program, ...first] = [...defaultPrograms.ctl, '--no-check-certificate']
    const ctlAs = async (token: string, ...words: string[]): Promise<Buffer> => {
      const env = { ...process.env, QUORATE_HOST: baseUrl, QUORATE_TOKEN: token }
      const options = { env, cwd: folder, encoding: 'buffer', maxBuffer: 1e7, timeout: 60_000 } as const
      return (await promisify(execFile)(program!, [...first, ...words], options)).stdout
    }
    await ctlAs(adminToken, 'owner', 'create', 'carol')
    const token = String(await ctlAs(adminToken, 'token', 'create', '--role', 'pin', '--owner', 'carol')).trim()
    const ctl = async (...words: string[]): Promise<string> => String(await ctlAs(token, ...words)).trim()

    const album = join(folder, 'album')
    const picture = Buffer.concat([Buffer.from('89504e470d0a1a0a', 'hex'), randomBytes(700_000)])
    fs.mkdirSync(join(album, 'summer/empty'), { recursive: true })
    fs.writeFileSync(join(album, 'summer/sea #1.png'), picture)
    fs.writeFileSync(join(album, 'summer/zeros'), Buffer.alloc(1_000_000))
    fs.writeFileSync(join(album, 'show.sh'), '', { mode: 0o750 })
    fs.symlinkSync('summer/sea #1.png', join(album, 'cover.png'))
    await ctl('add', '-r', '--preserve-mode', '--preserve-mtime', 'album')

    const { cid } = JSON.parse(await ctl('--enc=json', 'pin', 'search', 'album')) as { cid: string }
    assert.match(await ctl('ls', `${cid}/summer`), / 700008 {2}sea #1\.png$/m)
    assert.ok((await ctlAs(token, 'cat', `${cid}/summer/sea #1.png`)).equals(picture))

    const link = await ctl('link', `${cid}/summer/sea #1.png`)
    assert.ok(link.startsWith(`${gatewayUrl}/ipfs/`) && !link.includes(cid), link)
    assert.ok(Buffer.from(await (await fetch(link)).arrayBuffer()).equals(picture))

    await ctl('get', cid, '--output', 'album-again')
    assert.deepEqual(snapshot(join(folder, 'album-again')), snapshot(album))

    await ctl('files', 'cp', `/ipfs/${cid}`, '/album')
    const pinned = await ctl('pin', 'ls')
    await assert.rejects(ctl('link', '--expire-in', '1d', cid), /--expire-in needs --keep/)
    await assert.rejects(ctl('link', '/album/..'), /read every file.*--yes/)
    assert.equal(await ctl('pin', 'ls'), pinned)
    const kept = JSON.parse(await ctl('--enc=json', 'link', '--expire-in', '1d', '/album'))
    assert.equal((await fetch(kept.url)).url, `${gatewayUrl}/share/${kept.share}/`)
    assert.match(await ctl('files', 'shares'), new RegExp(`^/album/ . ${cid} . Expires: 2.* ID: ${kept.share}$`))
    await ctl('pin', 'rm', kept.share)
    assert.equal((await fetch(kept.url)).status, 410)
    assert.equal(await ctl('pin', 'ls'), pinned)

    await ctl('name', 'create', 'holiday')
    await ctl('name', 'publish', 'holiday', cid)
    await ctl('get', 'holiday/summer')
    assert.deepEqual(snapshot(join(folder, 'summer')), snapshot(join(album, 'summer')))
  })
}
