using System.Collections.Concurrent;
using KvStore.Backup;

namespace KvStore.SystemTests.Backup;

/// <summary>A real object storage server with one bucket and one key. Its data survives a restart.</summary>
public abstract class StorageServer : IAsyncLifetime
{
    public const string Bucket = "backups";

    private readonly ConcurrentQueue<string> _log = [];
    private Process? _process;

    /// <summary>The variables with which a node or the tool reaches the server.</summary>
    public abstract Dictionary<string, string> Variables { get; }

    /// <summary>The key, which no message may contain.</summary>
    public abstract string Secret { get; }

    protected abstract string Scheme { get; }

    /// <summary>The signal that ends the process without a loss of the objects that it has acknowledged.</summary>
    protected virtual string StopSignal => "-KILL";

    protected int Port { get; } = FreePort.Next();

    protected TemporaryFolder Folder { get; } = new();

    protected string Endpoint => $"http://127.0.0.1:{Port}";

    /// <summary>Returns the URL of a prefix that no other test uses.</summary>
    public string CreateUrl() => $"{Scheme}://{Bucket}/{Guid.NewGuid():N}";

    public async ValueTask InitializeAsync() => await StartAsync();

    public async ValueTask DisposeAsync()
    {
        _process?.Kill();
        await WaitForExitAsync();
        Folder.Dispose();
        GC.SuppressFinalize(this);
    }

    /// <summary>Starts or restarts the server, and waits until it stores objects.</summary>
    public async Task StartAsync()
    {
        var start = CreateStartInfo();
        start.WorkingDirectory = Folder.Path;
        start.RedirectStandardError = true;
        _process = Process.Start(start)!;
        _process.ErrorDataReceived += (_, line) => _log.Enqueue(line.Data ?? "");
        _process.BeginErrorReadLine();
        await Eventually.WaitForAsync(
            TryWriteAsync,
            error => error is null,
            error => $"{error}\n{string.Join('\n', _log.TakeLast(20))}",
            $"{start.FileName} to store an object");
    }

    /// <summary>Ends the server's process, so that connections are refused.</summary>
    public async Task StopAsync()
    {
        await SignalAsync(StopSignal);
        await WaitForExitAsync();
    }

    /// <summary>Pauses the server with SIGSTOP. The kernel still accepts connections, so clients hang.</summary>
    public Task PauseAsync() => SignalAsync("-STOP");

    public Task ResumeAsync() => SignalAsync("-CONT");

    protected abstract ProcessStartInfo CreateStartInfo();

    /// <summary>Creates the bucket unless it exists, without retries.</summary>
    protected abstract Task CreateBucketAsync();

    private async Task SignalAsync(string signal) =>
        (await ChildProcess.RunAsync("kill", [signal, $"{_process!.Id}"], TimeSpan.FromMinutes(1))).EnsureSuccess();

    private async Task WaitForExitAsync()
    {
        if (_process is not null)
        {
            await _process.WaitForExitAsync().WaitAsync(Eventually.Deadline);
            _process.Dispose();
            _process = null;
        }
    }

    private async Task<string?> TryWriteAsync()
    {
        using var target = BackupTarget.Create(CreateUrl(), Variables.GetValueOrDefault);
        var error = await Record.ExceptionAsync(async () =>
        {
            await CreateBucketAsync();
            await target.PutAsync("probe", new byte[1], default);
        });
        return error?.Message;
    }
}
