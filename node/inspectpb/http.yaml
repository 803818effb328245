type: google.api.Service
config_version: 3
http:
  rules:
    - {selector: detcd.v1.Inspect.Usage, post: /v3/detcd/usage, body: "*"}
    - {selector: detcd.v1.Inspect.Find, post: /v3/detcd/find, body: "*"}
    - {selector: detcd.v1.Inspect.History, post: /v3/detcd/history, body: "*"}
    - {selector: detcd.v1.Inspect.Activity, post: /v3/detcd/activity, body: "*"}
    - {selector: detcd.v1.Inspect.Report, post: /v3/detcd/report, body: "*"}
    - {selector: detcd.v1.Shadow.Status, post: /v3/detcd/shadow/status, body: "*"}
    - {selector: detcd.v1.Shadow.Command, post: /v3/detcd/shadow/command, body: "*"}
    - {selector: detcd.v1.Backup.State, post: /v3/detcd/backup/state, body: "*"}
