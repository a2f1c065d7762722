namespace KvStore.Benchmarks;

/// <summary>What one build has achieved with one <see cref="LargeDataSet"/> in one round.</summary>
internal sealed record LargeDataResult
{
    /// <summary>The rows of the table: a label, a number format and the value.</summary>
    public static readonly (string Label, string Format, Func<LargeDataResult, double> Get)[] Rows =
    [
        ("items loaded per second", "N0", result => 2 / ((1 / result.FirstHalfRate) + (1 / result.SecondHalfRate))),
        ("  in the first half", "N0", result => result.FirstHalfRate),
        ("  in the second half", "N0", result => result.SecondHalfRate),
        ("  second half / first half", "0.00", result => result.SecondHalfRate / result.FirstHalfRate),
        ("CPU per item, leader, during the load (µs)", "0.0", result => result.LeaderCpuUs),
        ("CPU per item, follower, until idle (µs)", "0.0", result => result.FollowerCpuUs),
        ("  compaction's share (%)", "0", result => 100 * result.CompactionShare),
        ("bytes written per byte, leader", "0.00", result => result.LeaderWriteAmplification),
        ("bytes written per byte, follower", "0.00", result => result.FollowerWriteAmplification),
        ("another client's SET, median (ms)", "0.0", result => result.OtherWrites.MedianMs),
        ("another client's SET, p99 (ms)", "0.0", result => result.OtherWrites.P99Ms),
        ("another client's SET, slowest (ms)", "0.0", result => result.OtherWrites.MaxMs),
        ("random items read per second", "N0", result => result.ReadRate),
        ("KEYS *suffix (s)", "0.00", result => result.KeysSeconds),
        ("leader's peak directory / data", "0.00", result => result.PeakSpaceAmplification),
        ("peak memory of a node (MiB)", "N0", result => result.PeakMemoryBytes >> 20),
        ("elections", "0", result => result.Elections),
    ];

    /// <summary>Items per second.</summary>
    public required double FirstHalfRate { get; init; }

    /// <inheritdoc cref="FirstHalfRate"/>
    public required double SecondHalfRate { get; init; }

    /// <inheritdoc cref="FirstHalfRate"/>
    public required double ReadRate { get; init; }

    /// <summary>For each item, during the load.</summary>
    public required double LeaderCpuUs { get; init; }

    /// <summary>For each item, including the compactions that follow the load.</summary>
    public required double FollowerCpuUs { get; init; }

    /// <summary>The fraction of <see cref="FollowerCpuUs"/> that compactions have taken.</summary>
    public required double CompactionShare { get; init; }

    /// <summary>What was written to disk for each byte of data, including the compactions after the load.</summary>
    public required double LeaderWriteAmplification { get; init; }

    /// <inheritdoc cref="LeaderWriteAmplification"/>
    public required double FollowerWriteAmplification { get; init; }

    /// <summary>The single writes of another client during the load.</summary>
    public required Measurement OtherWrites { get; init; }

    public required double KeysSeconds { get; init; }

    /// <summary>The largest size of the leader's directory for each byte of data.</summary>
    public required double PeakSpaceAmplification { get; init; }

    /// <summary>The largest resident set of any node.</summary>
    public required long PeakMemoryBytes { get; init; }

    public required long Elections { get; init; }
}
