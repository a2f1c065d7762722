using KvStore.Backup;
using KvStore.Cli.Infrastructure;

namespace KvStore.Cli.Commands;

/// <summary>Shows the progress of a restore or a verification, from the first report on.</summary>
/// <param name="verb">What has happened to the counted bytes, such as <c>restored</c>.</param>
internal sealed class BackupProgressReporter(CliContext context, string verb) : IProgress<BackupProgress>, IDisposable
{
    private ProgressReporter? _reporter;
    private long _totalBytes;

    private long TotalBytes => Interlocked.Read(ref _totalBytes);

    public void Report(BackupProgress value)
    {
        Interlocked.Exchange(ref _totalBytes, value.TotalBytes);
        _reporter ??= new ProgressReporter(
            context, bytes => $"{ByteSize.Format(bytes)} of {ByteSize.Format(TotalBytes)} {verb}", () => TotalBytes);
        _reporter.Add(value.DoneBytes - _reporter.Count);
    }

    public void Dispose() => _reporter?.Dispose();
}
