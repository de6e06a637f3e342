// ListOptions.swift - the options of a command that can print its list of mail as CSV too.

import ArgumentParser
import CommandIO

struct ListOptions: ParsableArguments {
    enum Form: String, ExpressibleByArgument, CaseIterable { case table, json, csv }

    @OptionGroup var node: AdminAddress
    @Option(name: [.short, .customLong("output")], help: "The output format: table, json or csv.")
    var output = Form.table

    func session(_ terminal: Terminal) -> APISession {
        APISession(self.node, output: self.output == .json ? .json : .table, terminal)
    }
}
