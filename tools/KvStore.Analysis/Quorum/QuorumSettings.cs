using System.ComponentModel;
using Spectre.Console;
using Spectre.Console.Cli;

namespace KvStore.Analysis.Quorum;

/// <summary>The options of the <c>quorum</c> command.</summary>
internal sealed class QuorumSettings : CommandSettings
{
    [CommandOption("--leader <URL>")]
    [Description("URL of the leader of a running cluster. By default, a temporary cluster is started.")]
    public string? Leader { get; init; }

    [CommandOption("--writes <COUNT>")]
    [Description("Number of writes per write quorum. Default: 100.")]
    public int Writes { get; init; } = 100;

    [CommandOption("--explain")]
    [Description("Print an explanation of the results.")]
    public bool Explain { get; init; }

    [CommandOption("--output <DIRECTORY>")]
    [Description("Directory for the plot and the CSV file of all writes. Default: analysis-results.")]
    public string Output { get; init; } = "analysis-results";

    public override ValidationResult Validate() => Writes is >= 2 and <= 1_000_000
        ? ValidationResult.Success()
        : ValidationResult.Error("--writes must be from 2 to 1000000.");
}
