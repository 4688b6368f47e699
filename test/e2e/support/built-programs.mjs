/** Preloaded by `withBuiltPrograms`. Makes the two programs of the checkout run their builds. */

import { registerHooks } from 'node:module'
import { pathToFileURL } from 'node:url'

const folder = process.env.QUORATE_TEST_PROGRAMS
const name = /packages\/checkout\/(service|ctl)\.mjs$/.exec(process.argv[1] ?? '')?.[1]
if (folder !== undefined && name !== undefined) {
  const built = pathToFileURL(`${folder}/quorate-${name}.js`).href
  const hooks = registerHooks({
    resolve(specifier, context, next) {
      if (specifier !== `../${name}/src/bin.ts`) return next(specifier, context)
      hooks.deregister()
      return next(built, context)
    }
  })
}
