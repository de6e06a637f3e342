// ImportCommand.swift - posthouse import.

package import ArgumentParser

package struct ImportCommand: ParsableCommand {
    package static let configuration = CommandConfiguration(commandName: "import")
    package init() {}
}
