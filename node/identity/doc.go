// Package identity decides which history a disk belongs to, and under which member id. The
// decisions are pure functions, so that package model can explore them exhaustively. Read and Write
// store their result in the file "lineage". node/members.md explains the protocol.
//
// # Invariants
//
//   - An empty disk draws a random DiskID, and persists it before sending it to a peer.
//   - A history's id derives from its founders, the disks that bootstrapped it, so no two histories
//     share an id.
//   - A disk initializes its log once: as a founder, or after the history has committed its
//     admission. Each member id of a history is given to one disk, ever.
//
// None of these needs a timeout. Time only decides how long founders wait for a late one.
package identity
