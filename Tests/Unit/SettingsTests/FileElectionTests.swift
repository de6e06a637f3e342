// FileElectionTests.swift - whose files apply, case by case and in random histories.

import Primitives
import SettingsFiles
import Testing

private typealias Standing = FileElection.Standing

/// The standing of node a. Each character of `sets` is the set of a voter, and "-" is an empty one.
private func standing(
    _ sets: String, stored: Character, source: FileSource?, wasStored: Bool = false,
    _ edit: (inout FileElection) -> Void = { _ in }
) -> Standing {
    let names = Array(["a", "b", "c", "d", "e"].prefix(sets.count))
    let digests = sets.map { $0 == "-" ? nil : $0.asciiValue.map(UInt64.init) }
    var election = FileElection(source: source, members: names, voters: names)
    for (name, digest) in zip(names, digests) { election.announced[name] = digest }
    election.hasHadFiles = true
    edit(&election)
    var node = FileElection.Candidate(name: "a", digest: digests[0], isStored: sets.first == stored)
    node.wasStored = wasStored
    return election.standing(of: node)
}

@Suite("The choice of the files that apply") struct FileElectionTests {
    private let own = Standing.applies(.node("a"))

    @Test func `the first node with files is the source until most voters have them`() {
        #expect(standing("x--", stored: "-", source: nil) { $0.hasHadFiles = false } == self.own)
        #expect(standing("y--", stored: "x", source: .node("a")) == self.own)
        #expect(standing("x", stored: "x", source: .node("a")) == self.own)
        #expect(standing("yxy", stored: "x", source: .node("b")) == .otherSource("b"))
        #expect(standing("xx---", stored: "x", source: .node("b")) == .idle)
        #expect(standing("xyx", stored: "x", source: .node("b")) == .idle)
        #expect(standing("xx-", stored: "x", source: .node("b")) == .applies(.majority))
    }

    @Test func `a set needs most of all voters`() {
        #expect(standing("yxx", stored: "x", source: .majority) == .needs(voters: 1))
        #expect(standing("yxxxx", stored: "x", source: .majority) == .needs(voters: 2))
        #expect(standing("yyxx", stored: "x", source: .majority) == .needs(voters: 1))
        #expect(standing("yyx", stored: "x", source: .majority) == .applies(.majority))
        #expect(standing("xyy", stored: "x", source: .majority) == .idle)
        #expect(
            standing("yyx", stored: "x", source: .majority) { $0.voters = ["b", "c"] }
                == .needs(voters: 1))
    }

    @Test func `after the source has left, only the stored set or a majority takes over`() {
        #expect(standing("y--", stored: "x", source: .node("gone")) == .noSource)
        #expect(standing("yy-", stored: "x", source: .node("gone")) == .applies(.majority))
        #expect(standing("x--", stored: "x", source: .node("gone")) == self.own)
        #expect(standing("-", stored: "x", source: .node("gone")) == .idle)
    }

    @Test func `an empty set applies only on a source that is alone`() {
        #expect(standing("-", stored: "x", source: .node("a")) == self.own)
        #expect(standing("---", stored: "x", source: .node("a")) == .empty)
        #expect(standing("--x", stored: "x", source: .majority) == .empty)
        #expect(standing("-xx", stored: "x", source: .majority) == .idle)
        #expect(standing("-x-", stored: "x", source: .node("b")) == .idle)
        #expect(standing("-", stored: "x", source: nil) == .idle)
    }

    @Test func `an upgrade or a restore changes nothing by itself`() {
        #expect(standing("yyy", stored: "x", source: nil) == .noSource)
        #expect(standing("xyy", stored: "x", source: nil) == self.own)
        #expect(standing("y--", stored: "-", source: nil) == .noSource)
        #expect(standing("-y-", stored: "-", source: nil) == .applies(.majority))
        #expect(
            standing("yyy", stored: "x", source: .majority) { $0.oldMembers = ["c"] }
                == .upgrading(["c"]))
    }

    @Test func `an edit that comes with the upgrade applies if it needs no other node`() {
        #expect(standing("y", stored: "x", source: nil, wasStored: true) == self.own)
        #expect(standing("yy-", stored: "x", source: nil, wasStored: true) == .applies(.majority))
        #expect(
            standing("yyx", stored: "x", source: .node("c"), wasStored: true) == .applies(.majority)
        )
        #expect(standing("y--", stored: "x", source: nil, wasStored: true) == .noSource)
    }

    @Test(arguments: [3, 5]) func `the settings are a set that somebody wrote`(size: Int) {
        var changes = 0
        for seed: UInt64 in 0..<300 {
            var model = Model(size: size, seed: seed)
            for _ in 0..<60 { model.step() }
            model.becomeQuiet()
            #expect(model.faults == [], "seed \(seed)")
            changes += model.changes
        }
        #expect(changes > 300)
    }
}

/// Nodes that act on views which may be outdated, under the conditions of `FileReview`.
private struct Model {
    private struct Machine {
        let name: String
        /// Nil for a machine without shared entries.
        var files: UInt64?
        var isUp = true
        var isVoter = true
        var view: Cluster?
    }

    private struct Cluster: Equatable {
        var stored: UInt64?
        var source: FileSource?
        var announced: [String: UInt64] = [:]
        var writes = 0
    }

    private var machines: [Machine]
    private var cluster = Cluster()
    private var generator: Generator
    private var newest: UInt64 = 1
    private var names: Int
    private(set) var faults: [String] = []
    private(set) var changes = 0

    private var voters: [String] { self.machines.filter(\.isVoter).map(\.name) }

    init(size: Int, seed: UInt64) {
        self.generator = Generator(seed: seed)
        self.names = size
        self.machines = (0..<size).map {
            Machine(name: "n\($0)", files: $0 == 0 || seed % 3 > 0 ? 1 : nil)
        }
    }

    private mutating func below(_ limit: Int) -> Int { Int(self.generator.next() % UInt64(limit)) }

    mutating func step() {
        let index = self.below(self.machines.count)
        let old = UInt64(self.below(Int(self.newest) + 1))
        switch self.below(16) {
        case 0: self.newest += 1
        case 1...4: self.restart(index, with: self.newest)
        case 5: self.restart(index, with: old == 0 ? nil : old)
        case 6: self.machines[index].isUp = false
        case 7:
            self.machines[index] = Machine(
                name: "n\(self.names)", files: self.newest, isVoter: false)
            self.names += 1
        case 8: self.machines[index].isVoter = true
        case _: self.review(index)
        }
        if self.voters.isEmpty { self.machines[index].isVoter = true }
    }

    private mutating func restart(_ index: Int, with files: UInt64?) {
        self.machines[index].files = files
        self.machines[index].isUp = true
        self.machines[index].view = nil
    }

    private mutating func review(_ index: Int) {
        let machine = self.machines[index]
        guard machine.isUp else { return }
        self.machines[index].view = self.cluster
        guard machine.view == self.cluster else { return }
        guard self.cluster.announced[machine.name] == machine.files else {
            self.cluster.announced[machine.name] = machine.files
            self.cluster.writes += 1
            return
        }
        var election = FileElection(
            source: self.cluster.source, members: self.machines.map(\.name), voters: self.voters)
        election.announced = self.cluster.announced
        election.hasHadFiles = self.cluster.stored != nil
        let isStored = machine.files == self.cluster.stored
        let node = FileElection.Candidate(
            name: machine.name, digest: machine.files, isStored: isStored)
        guard case .applies(let source) = election.standing(of: node),
            !isStored || source != self.cluster.source
        else { return }
        if !isStored { self.judgeChange(by: machine) }
        self.cluster.stored = machine.files
        self.cluster.source = source
        self.cluster.writes += 1
    }

    private mutating func judgeChange(by machine: Machine) {
        self.changes += 1
        let isEntitled =
            self.cluster.stored == nil || self.cluster.source == .node(machine.name)
            || self.sourceNode == nil && self.majority == machine.files
        if machine.files == nil || !isEntitled { self.faults.append("a change by \(machine.name)") }
    }

    private var sourceNode: Machine? {
        self.machines.first { self.cluster.source == .node($0.name) }
    }

    private var majority: UInt64? {
        let votes = self.voters.compactMap { self.cluster.announced[$0] }
        return votes.first { set in votes.count { $0 == set } * 2 > self.voters.count }
    }

    mutating func becomeQuiet() {
        for index in self.machines.indices { self.machines[index].isUp = true }
        var writes: [Int] = []
        for _ in 0..<12 {
            for index in self.machines.indices {
                for _ in 0..<2 { self.review(index) }
            }
            writes.append(self.cluster.writes)
        }
        if writes[5] != writes[11] { self.faults.append("the nodes take turns") }
        let isLone = self.voters.count == 1 && self.cluster.source != .majority
        let wanted = self.sourceNode.map(\.files) ?? (isLone ? nil : self.majority)
        if let wanted, wanted != self.cluster.stored { self.faults.append("not the source's set") }
    }
}
