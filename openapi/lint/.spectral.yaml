extends: ["spectral:oas"]
rules:
  info-contact: off # there is nobody to write to but the issue tracker
  oas3-unused-component: off # openapi/gen removes unused schemas, except those that programs still use
