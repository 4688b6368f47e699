/** The page that browses the content of one pin. */

import { useState } from 'preact/hooks'
import { client } from './api.ts'
import { FolderView } from './folder-view.tsx'
import { shortCid } from './format.ts'
import { linkTo, route } from './route.ts'
import { useRead } from './use-read.ts'

export function PinBrowser() {
  const here = route.value
  const { cid, path, after } = here
  const [name, setName] = useState('')
  useRead(async (signal) => setName((await client.allocation(cid, { signal })).pin.name), [cid])
  return (
    <main class="folder">
      <FolderView
        root={{ path: `/ipfs/${cid}`, name: name || shortCid(cid) }}
        path={path}
        after={after}
        linkTo={(place) => linkTo({ ...here, ...place })}
      >
        <a class="button" href={linkTo({ ...here, path: '', after: '' })}>
          Back to the pin
        </a>
      </FolderView>
    </main>
  )
}
