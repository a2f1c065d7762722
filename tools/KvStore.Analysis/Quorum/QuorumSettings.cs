using KvStore.Analysis.Common;

namespace KvStore.Analysis.Quorum;

/// <summary>The options of the <c>quorum</c> command.</summary>
internal sealed record QuorumSettings : IToolSettings
{
    public string? Leader { get; init; }

    public int Writes { get; init; } = 100;

    public bool Explain { get; init; }

    public string Output { get; init; } = "analysis-results";

    /// <summary>Declares the option behind each property.</summary>
    public static SettingsBinder<QuorumSettings> CreateBinder() => new SettingsBinder<QuorumSettings>()
        .Add<string>(
            "--leader URL",
            "URL of the leader of a running cluster. By default, a temporary cluster is started.",
            (settings, value) => settings with { Leader = value })
        .Add<int>(
            "--writes COUNT",
            "Number of writes per write quorum. Default: 100.",
            (settings, value) => settings with { Writes = value })
        .Add<bool>(
            "--explain",
            "Print an explanation of the results.",
            (settings, value) => settings with { Explain = value })
        .Add<string>(
            "--output DIRECTORY",
            "Directory for the plot and the CSV file of all writes. Default: analysis-results.",
            (settings, value) => settings with { Output = value });

    public string? FindError() => Writes is >= 2 and <= 1_000_000 ? null : "--writes must be from 2 to 1000000.";
}
