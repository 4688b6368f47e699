/** Builds images of Quorate in a test bed with the project's own Dockerfile. No registry is reachable there, so the base images are stand-ins. */

import { existsSync, mkdirSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import { LAST_RELEASE } from '../e2e/support/releases.ts'
import { type Bed, CACHE, CHECKOUT, quote, runOutside } from './bed.ts'

export const IMAGES = { current: 'quorate:current', old: `quorate:${LAST_RELEASE}` } as const

const script = `bash ${quote(join(import.meta.dirname, 'build-context.sh'))} ${quote(CACHE)}`

/** Gives kubelet an image that Docker has. */
async function publish(bed: Bed, tag: string): Promise<void> {
  if (bed.kind === 'kubernetes') await bed.run(`docker save ${tag} | ctr --namespace k8s.io images import -`)
}

async function build(bed: Bed, tag: string, commit = ''): Promise<void> {
  await runOutside(`cd ${quote(CHECKOUT)}; ${script} ${quote(join(bed.state, 'build'))} ${commit}`)
  await bed.run(`cd /state/build
    # Each release names the Node.js of its time.
    base=$(grep --only-matching --max-count 1 'node:[0-9]*-trixie-slim' source/config/container/Dockerfile)
    docker build --network none --tag "$base" node
    docker build --network none --tag ${tag} --file source/config/container/Dockerfile source`)
}

/** Builds the working tree, with its uncommitted changes. */
export async function buildImage(bed: Bed, tag: string = IMAGES.current): Promise<void> {
  await build(bed, tag)
  await publish(bed, tag)
}

/** Provides both `IMAGES`. The old one never changes, so it is kept in the cache. */
export async function buildImages(bed: Bed): Promise<void> {
  await buildImage(bed)
  const file = `images/${LAST_RELEASE}.tar`
  if (existsSync(join(CACHE, file))) await bed.run(`docker load --input /cache/${file}`)
  else {
    await build(bed, IMAGES.old, LAST_RELEASE)
    await bed.run(`docker save --output /state/old.tar ${IMAGES.old}`)
    mkdirSync(join(CACHE, 'images'), { recursive: true })
    renameSync(join(bed.state, 'old.tar'), join(CACHE, file))
  }
  await publish(bed, IMAGES.old)
}
