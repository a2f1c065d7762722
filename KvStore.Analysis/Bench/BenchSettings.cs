using System.ComponentModel;
using Spectre.Console;
using Spectre.Console.Cli;

namespace KvStore.Analysis.Bench;

/// <summary>The options of the <c>bench</c> command.</summary>
internal sealed class BenchSettings : CommandSettings
{
    private const long MaxDataSetBytes = 10_000_000_000;

    [CommandOption("--reads")]
    [Description("Measure reads instead of writes.")]
    public bool Reads { get; init; }

    [CommandOption("--catch-up")]
    [Description("Measure how long a restarted follower takes to catch up on keys written while it was down.")]
    public bool CatchUp { get; init; }

    [CommandOption("--alone")]
    [Description("Measure only KvStore. By default, Redis, Valkey and etcd are included if they are on the PATH.")]
    public bool Alone { get; init; }

    [CommandOption("--connections <COUNT>")]
    [Description("Number of connections, each with one request in flight. Can be repeated. Default: 1, 50 and 200.")]
    public int[] Connections { get; init; } = [1, 50, 200];

    [CommandOption("--seconds <SECONDS>")]
    [Description("How long each store is measured in each of the five rounds. Default: 5.")]
    public double Seconds { get; init; } = 5;

    [CommandOption("--keys <COUNT>")]
    [Description("Number of keys. All are preloaded, and each request picks one at random. Default: 10000.")]
    public int Keys { get; init; } = 10_000;

    [CommandOption("--value-bytes <BYTES>")]
    [Description("Size of each value, up to 1 MiB. Default: 100.")]
    public int ValueBytes { get; init; } = 100;

    [CommandOption("--followers <COUNT>")]
    [Description("Followers per store, from 2 to 8. A write waits for a majority of all nodes. Default: 5.")]
    public int Followers { get; init; } = 5;

    [CommandOption("--plot <FILE.svg>")]
    [Description("Repeat the run with one follower of each store killed, and plot latency against throughput.")]
    public string? Plot { get; init; }

    public override ValidationResult Validate() =>
        FindError() is { } error ? ValidationResult.Error(error) : ValidationResult.Success();

    private string? FindError()
    {
        if (Connections.Min() < 1 || Connections.Max() > 10_000)
        {
            return "--connections must be from 1 to 10000.";
        }

        if (Seconds is not (> 0 and <= 86_400))
        {
            return "--seconds must be greater than 0 and at most 86400.";
        }

        if (Keys is < 1 or > 100_000_000)
        {
            return "--keys must be from 1 to 100000000.";
        }

        if (ValueBytes is < 1 or > 1 << 20)
        {
            return "--value-bytes must be from 1 to 1048576.";
        }

        if ((long)Keys * ValueBytes > MaxDataSetBytes)
        {
            return $"--keys times --value-bytes must be at most {MaxDataSetBytes}, because every node stores the whole "
                + "data set. Use fewer keys.";
        }

        if (Followers is < 2 or > 8)
        {
            return "--followers must be from 2 to 8.";
        }

        if (CatchUp && (Reads || Plot is not null))
        {
            return "--catch-up cannot be combined with --reads or --plot.";
        }

        if (Plot is not null && !Plot.EndsWith(".svg", StringComparison.Ordinal))
        {
            return "--plot must end in .svg.";
        }

        if (Plot is not null && !Directory.Exists(Path.GetDirectoryName(Path.GetFullPath(Plot))))
        {
            return $"--plot must be in an existing directory, but the directory of '{Plot}' does not exist.";
        }

        return null;
    }
}
