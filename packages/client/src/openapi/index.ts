/**
 * The HTTP API of a Quorate peer as an OpenAPI document. Not part of `@quorate/client/api`, because only the server and
 * the documentation need it.
 *
 * @packageDocumentation
 */

export { addParameters, pinParameters } from '../api/routes/parameters.ts'
export { openApiDocument, routeNotes } from './document.ts'
