namespace KvStore.Cli.Infrastructure;

/// <summary>Keeps the tool's temporary files from filling a volume, which a running node may be using.</summary>
internal static class FreeSpace
{
    private const long MaxDefaultReserveBytes = 1L << 30;

    /// <param name="content">What is being unpacked in the directory, for the message.</param>
    /// <param name="advice">What the operator can do instead.</param>
    /// <exception cref="CliException">The free space is close to a node's reserve.</exception>
    public static void ThrowIfLow(CliContext context, string directory, string content, string advice)
    {
        var (capacityBytes, availableBytes) = context.MeasureVolume(directory);
        var defaultReserveBytes = Math.Min(capacityBytes / 4, MaxDefaultReserveBytes);

        // The margin is for what the node and this tool write between two checks, including their compactions.
        var requiredBytes = Math.Max(context.GetConfiguredReserveBytes(), defaultReserveBytes) + defaultReserveBytes;
        if (availableBytes < requiredBytes)
        {
            throw new CliException(
                $"There is too little space to unpack {content} in {directory}: {ByteSize.Format(availableBytes)} "
                + $"is free, and {ByteSize.Format(requiredBytes)} must stay free in case a node uses the volume. "
                + $"Nothing was written. {advice}");
        }
    }
}
