/**
 * Finds AWS credentials and queries the AWS metadata services. Used for backups in S3, and by the service when it looks
 * up EC2 instances.
 */

export {
  type FoundCredentials,
  indirectKey,
  keysInProfile,
  keysInVariables,
  profileName,
  readProfile,
  withProfileEndpoint
} from './local-credentials.ts'
export { ownRegion, roleCredentials } from './metadata.ts'
export { type AwsAnswer, type AwsContext, awsRequest } from './request.ts'
