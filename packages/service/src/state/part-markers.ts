export { awaitsParts, PARTS_UNTIL } from './marks.ts'
