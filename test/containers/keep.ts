/** Keeps a test bed with both images running for work by hand, until this process ends. Usage: `keep.ts docker|kubernetes [VISIBLE_FOLDER...]`. */

import { join, resolve } from 'node:path'
import { createBed, skip } from './bed.ts'
import { buildImages, IMAGES } from './images.ts'

const [kind, ...visible] = process.argv.slice(2)
if (kind !== 'docker' && kind !== 'kubernetes') throw new Error(`expected docker or kubernetes, but got ${kind}`)
if (skip) throw new Error(skip)

const bed = await createBed(
  kind,
  visible.map((folder) => resolve(folder))
)
console.log(`Enter the bed with: ${join(bed.state, 'enter')} ['COMMAND']`)
console.log(`Stop it with Ctrl-C, or: kill ${process.pid}`)
// The bed stays after a failed build, so that the cause can be examined in it.
await buildImages(bed).then(() => console.log(`Built ${IMAGES.current} and ${IMAGES.old}`), console.error)
