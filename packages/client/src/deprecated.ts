/**
 * Adds the deprecated properties of earlier releases to the current exports, for programs that still use them. Only
 * `api/index.ts` imports this file.
 */

import type { Route as PresentRoute } from './api/route.ts'
import * as present from './api/routes.ts'

export interface Route<Params, Query, Body, A> extends PresentRoute<Params, Query, Body, A> {
  /** @deprecated Use `role === 'none'`. */
  readonly open: boolean
}

type WithOpen<R> = R extends PresentRoute<infer P, infer Q, infer B, infer A> ? Route<P, Q, B, A> : never

export type Routes = { readonly [Name in keyof present.Routes]: WithOpen<present.Routes[Name]> }

/** Every route of the HTTP API. */
export const routes = Object.fromEntries<unknown>(
  Object.entries(present.routes).map(([name, route]) => [name, { ...route, open: route.role === 'none' }])
) as Routes
