/** The page that browses the content of one pin. */

import { isPrivate } from '@quorate/client'
import { client } from './api.ts'
import { CopyLinkButton, DownloadButton } from './content-actions.tsx'
import { FolderView } from './folder-view.tsx'
import { shortCid } from './format.ts'
import { isInternal } from './pin-pages.ts'
import { linkTo, route } from './route.ts'
import { useLoaded } from './use-read.ts'

export function PinBrowser() {
  const here = route.value
  const { cid, path, after } = here
  const [pin] = useLoaded(async (signal) => (await client.allocation(cid, { signal })).pin, [cid])
  return (
    <main class="folder">
      <FolderView
        root={{ path: `/ipfs/${cid}`, name: pin?.name || shortCid(cid) }}
        path={path}
        after={after}
        linkTo={(place) => linkTo({ ...here, ...place })}
        actions={(content, isInRow) =>
          content.entry.error === undefined && (
            <>
              <DownloadButton content={content} isInRow={isInRow} />
              {pin !== undefined && !isInternal(pin) && !isPrivate(pin) && (
                <CopyLinkButton content={content} isInRow={isInRow} />
              )}
            </>
          )
        }
      >
        <a class="button" href={linkTo({ ...here, path: '', after: '' })}>
          Back to the pin
        </a>
      </FolderView>
    </main>
  )
}
