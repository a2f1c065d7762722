namespace KvStore.Search;

/// <summary>How much of an <see cref="IndexBuild"/> one transaction does.</summary>
public sealed record IndexBuildLimits
{
    /// <summary>
    /// The most keys in a step. A larger step delays the writes behind it, and conflicts with more of those to its
    /// keys. With a smaller one the build takes longer, because each step waits for the previous one.
    /// </summary>
    public int MaxKeysPerStep { get; init; } = 1_000;

    /// <summary>The size of its writes at which a step ends early. It always adds one key.</summary>
    public int MaxBytesPerStep { get; init; } = 1 << 20;

    /// <summary>
    /// With fewer keys than this, the command that starts a build adds them itself, so that a program can search at
    /// once. A higher limit makes that command slower.
    /// </summary>
    public int MaxKeysAtOnce { get; init; } = 5_000;

    /// <summary>The size of its writes at which that command leaves the rest to the steps.</summary>
    public int MaxBytesAtOnce { get; init; } = 8 << 20;
}
