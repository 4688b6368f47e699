/** Loads the parts of the page that `later-pages.ts` lists when one of them is first shown. */

import { signal } from '@preact/signals'
import type { ComponentProps, ComponentType } from 'preact'
import { NotLoaded } from './parts.tsx'
import { useLoaded } from './use-read.ts'

type LaterPages = typeof import('./later-pages.ts')
const laterPages = signal<LaterPages | undefined>(undefined)

export function later<Name extends keyof LaterPages>(name: Name) {
  return (props: ComponentProps<LaterPages[Name]> & object) => {
    const [, error] = useLoaded(async () => (laterPages.value = await import('./later-pages.ts')), [])
    const Part = laterPages.value?.[name] as ComponentType<object> | undefined
    return Part ? (
      <Part {...props} />
    ) : (
      <main>
        <NotLoaded what="page" error={error && `${error}. Reload the page.`} />
      </main>
    )
  }
}
