using System.ComponentModel;
using Spectre.Console;
using Spectre.Console.Cli;

namespace KvStore.Analysis.Bench;

/// <summary>Options of the benchmark.</summary>
internal sealed class BenchSettings : CommandSettings
{
    private const long BytesMax = 10_000_000_000;

    [CommandOption("--reads")]
    [Description("Measures reads in place of writes.")]
    public bool Reads { get; init; }

    [CommandOption("--catch-up")]
    [Description("Measures instead how long a follower takes to get all keys, which are written while it is down.")]
    public bool CatchUp { get; init; }

    [CommandOption("--alone")]
    [Description("Measures KvStore without Redis, Valkey and etcd, which are measured when they are on the PATH.")]
    public bool Alone { get; init; }

    [CommandOption("--connections <COUNT>")]
    [Description(
        "Connections, each with one request at a time (1, 50 and 200). Given more than once, each count is measured.")]
    public int[] Connections { get; init; } = [1, 50, 200];

    [CommandOption("--seconds <SECONDS>")]
    [Description("How long a store has its turn in each of the five rounds (5).")]
    public double Seconds { get; init; } = 5;

    [CommandOption("--keys <COUNT>")]
    [Description("Keys (10000). Each is written once before the first round; then each request takes one at random.")]
    public int Keys { get; init; } = 10_000;

    [CommandOption("--value-bytes <BYTES>")]
    [Description("How long a value is (100), up to 1 MiB.")]
    public int ValueBytes { get; init; } = 100;

    [CommandOption("--followers <COUNT>")]
    [Description(
        "Followers of each store (5), from 2 to 8. So many confirm a write that they and the leader are a majority.")]
    public int Followers { get; init; } = 5;

    [CommandOption("--plot <FILE.svg>")]
    [Description("Measures all again with one follower of each store killed, and draws latency against throughput.")]
    public string? Plot { get; init; }

    public override ValidationResult Validate() =>
        Connections.Min() < 1 || Connections.Max() > 10_000
            ? ValidationResult.Error("--connections must be from 1 to 10000.")
        : Seconds is not (> 0 and <= 86_400)
            ? ValidationResult.Error("--seconds must be more than 0, and at most 86400.")
        : Keys is < 1 or > 100_000_000 ? ValidationResult.Error("--keys must be from 1 to 100000000.")
        : ValueBytes is < 1 or > 1 << 20 ? ValidationResult.Error("--value-bytes must be from 1 to 1048576.")
        : (long)Keys * ValueBytes > BytesMax ? ValidationResult.Error(
            $"--keys times --value-bytes must be at most {BytesMax}, since each node holds them all: take fewer keys.")
        : Followers is < 2 or > 8 ? ValidationResult.Error("--followers must be from 2 to 8.")
        : CatchUp && (Reads || Plot is not null)
            ? ValidationResult.Error("--catch-up goes with neither --reads nor --plot.")
        : Plot is not null && !Plot.EndsWith(".svg", StringComparison.Ordinal)
            ? ValidationResult.Error("--plot must end in .svg.")
        : Plot is not null && !Directory.Exists(Path.GetDirectoryName(Path.GetFullPath(Plot)))
            ? ValidationResult.Error($"--plot needs a folder that exists, and that of '{Plot}' does not.")
        : ValidationResult.Success();
}
