// KeyGenerationQueue.swift - lets accounts take turns at generating DKIM keys.
//
// Takes     requests as they arrive and end.
// Gives     those that may begin: one of each account at a time, and the accounts in turn.
// See       Docs/Internals/Secrets.md#dkim; AccountDomainTests.

package struct KeyGenerationQueue<Request> {
    /// This many requests of one account may wait, besides the one that runs.
    package static var waitingMax: Int { 64 }

    private let slots: Int
    private var running: Set<String> = []
    private var waiting: [String: [Request]] = [:]
    /// The accounts that have a waiting request and no running one, the next first.
    private var line: [String] = []

    /// - Parameter slots: requests that run at once.
    package init(slots: Int) { self.slots = slots }

    /// False if too many of the account's requests wait. Else call `next`.
    package mutating func add(_ request: Request, of account: String) -> Bool {
        let count = self.waiting[account]?.count ?? 0
        guard count < Self.waitingMax else { return false }
        if count == 0, !self.running.contains(account) { self.line.append(account) }
        self.waiting[account, default: []].append(request)
        return true
    }

    /// Call `next` afterwards.
    package mutating func finish(_ account: String) {
        self.running.remove(account)
        if self.waiting[account] != nil { self.line.append(account) }
    }

    package mutating func next() -> Request? {
        guard self.running.count < self.slots, !self.line.isEmpty else { return nil }
        let account = self.line.removeFirst()
        self.running.insert(account)
        let request = self.waiting[account]?.removeFirst()
        if self.waiting[account]?.isEmpty == true { self.waiting[account] = nil }
        return request
    }
}
