export { MIRRORED_FROM } from './marks.ts'
