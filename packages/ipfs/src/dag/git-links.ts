/**
 * Finds the links in a git object. Such a block has the codec `git-raw` and the uncompressed form
 * `<type> <size>\0<content>`.
 */

import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import { GIT_RAW } from './cids.ts'

const SHA1 = 0x11
const SHA1_BYTES = 20
/** Match the header lines of a commit and of a tag that refer to another object. */
const COMMIT_LINK = /(?:^|\n)(?:tree|parent|mergetag object) ([\da-fA-F]{40})/g
const TAG_LINK = /(?:^|\n)object ([\da-fA-F]{40})/g

const linkTo = (digest: Uint8Array): CID => CID.createV1(GIT_RAW, Digest.create(SHA1, digest))

export function gitLinks(bytes: Uint8Array): CID[] {
  const object = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  const type = /^(blob|tree|commit|tag) /.exec(object.toString('latin1', 0, 7))?.[1]
  const start = object.indexOf(0) + 1
  if (type === undefined || start === 0) throw new Error('it does not begin like a git object')
  if (type === 'blob') return []
  if (type === 'tree') return treeLinks(object, start)
  const [header = ''] = object.toString('latin1', start).split('\n\n', 1)
  return Array.from(header.matchAll(type === 'tag' ? TAG_LINK : COMMIT_LINK), ([, hex]) =>
    linkTo(Buffer.from(hex!, 'hex'))
  )
}

/**
 * Returns the links of a git tree, in which each entry is `<mode> <name>\0<digest>`. As in Kubo, the commit of a
 * submodule counts as a link, and text after the last entry is ignored.
 */
function treeLinks(object: Buffer, start: number): CID[] {
  const links: CID[] = []
  for (let at = start; ; at += SHA1_BYTES) {
    const space = object.indexOf(' ', at)
    at = space === -1 ? 0 : object.indexOf(0, space) + 1
    if (at === 0 || at === object.length) return links
    if (at + SHA1_BYTES > object.length) throw new Error('the git tree ends inside an entry')
    links.push(linkTo(object.subarray(at, at + SHA1_BYTES)))
  }
}
