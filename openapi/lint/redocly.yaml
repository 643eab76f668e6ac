extends: [recommended-strict]
rules:
  info-license: off # none has been chosen yet
  no-unused-components: off # openapi/gen removes unused schemas, except those that programs still use
