namespace KvStore.Cli.Infrastructure;

/// <summary>Formats sizes for people.</summary>
internal static class ByteSize
{
    /// <summary>Returns a text such as <c>512 B</c> or <c>1.5 MiB</c>.</summary>
    public static string Format(long bytes) => bytes switch
    {
        < 1 << 10 => $"{bytes} B",
        < 1 << 20 => $"{bytes / (double)(1 << 10):0.0} KiB",
        < 1 << 30 => $"{bytes / (double)(1 << 20):0.0} MiB",
        _ => $"{bytes / (double)(1 << 30):0.0} GiB",
    };
}
