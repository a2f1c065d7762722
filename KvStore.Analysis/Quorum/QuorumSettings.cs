using System.ComponentModel;
using Spectre.Console;
using Spectre.Console.Cli;

namespace KvStore.Analysis.Quorum;

/// <summary>Options of the experiment.</summary>
internal sealed class QuorumSettings : CommandSettings
{
    [CommandOption("--leader <URL>")]
    [Description("The leader of a running cluster. Without it a cluster is started for the run.")]
    public string? Leader { get; init; }

    [CommandOption("--writes <COUNT>")]
    [Description("Writes with each write quorum (100).")]
    public int Writes { get; init; } = 100;

    [CommandOption("--explain")]
    [Description("Says in a paragraph what the plot shows.")]
    public bool Explain { get; init; }

    [CommandOption("--output <FOLDER>")]
    [Description("Where the plot and the list of all writes go (analysis-results).")]
    public string Output { get; init; } = "analysis-results";

    public override ValidationResult Validate() =>
        Writes is >= 2 and <= 1_000_000
            ? ValidationResult.Success()
            : ValidationResult.Error("--writes must be from 2 to 1000000.");
}
