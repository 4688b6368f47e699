/** Loads the parts of the page that `later-pages.ts` lists when one of them is first shown. */

import { signal } from '@preact/signals'
import type { ComponentProps, ComponentType } from 'preact'
import { NotLoaded } from './parts.tsx'
import { useLoaded } from './use-read.ts'

type LaterPages = typeof import('./later-pages.ts')
const laterPages = signal<LaterPages | undefined>(undefined)

/** @param Frame - the element that takes the component's place until it is loaded */
export function later<Name extends keyof LaterPages>(name: Name, Frame: 'main' | 'div' = 'main') {
  return (props: ComponentProps<LaterPages[Name]> & object) => {
    const [, error] = useLoaded(async () => (laterPages.value = await import('./later-pages.ts')), [])
    const Part = laterPages.value?.[name] as ComponentType<object> | undefined
    return Part ? (
      <Part {...props} />
    ) : (
      <Frame>
        <NotLoaded what="page" error={error && `${error}. Reload the page.`} />
      </Frame>
    )
  }
}
