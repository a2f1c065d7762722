using System.Collections.Concurrent;
using Amazon.Runtime;
using Amazon.S3;
using KvStore.Backup;

namespace KvStore.SystemTests.Backup;

/// <summary>A real S3-compatible server with one bucket and one access key. Its data survives a restart.</summary>
public abstract class S3Server : IAsyncLifetime
{
    public const string Bucket = "backups";
    public const string AccessKeyId = "kvstore";
    public const string SecretAccessKey = "a-secret-that-no-message-may-contain";

    private readonly ConcurrentQueue<string> _log = [];
    private Process? _process;

    /// <summary>The variables with which a node or the tool reaches the server.</summary>
    public Dictionary<string, string> Variables => new()
    {
        ["AWS_ENDPOINT_URL"] = Endpoint,
        ["AWS_ACCESS_KEY_ID"] = AccessKeyId,
        ["AWS_SECRET_ACCESS_KEY"] = SecretAccessKey,
    };

    protected int Port { get; } = FreePort.Next();

    protected TemporaryFolder Folder { get; } = new();

    private string Endpoint => $"http://127.0.0.1:{Port}";

    /// <summary>Returns the URL of a prefix that no other test uses.</summary>
    public static string CreateUrl() => $"s3://{Bucket}/{Guid.NewGuid():N}";

    public async ValueTask InitializeAsync() => await StartAsync();

    public async ValueTask DisposeAsync()
    {
        await KillAsync();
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

    public async Task KillAsync()
    {
        if (_process is not null)
        {
            _process.Kill();
            await _process.WaitForExitAsync();
            _process.Dispose();
            _process = null;
        }
    }

    /// <summary>Pauses the server with SIGSTOP. The kernel still accepts connections, so clients hang.</summary>
    public Task PauseAsync() => SignalAsync("-STOP");

    public Task ResumeAsync() => SignalAsync("-CONT");

    protected abstract ProcessStartInfo CreateStartInfo();

    private async Task SignalAsync(string signal) =>
        (await ChildProcess.RunAsync("kill", [signal, $"{_process!.Id}"], TimeSpan.FromMinutes(1))).EnsureSuccess();

    private async Task<string?> TryWriteAsync()
    {
        var config = new AmazonS3Config { ServiceURL = Endpoint, ForcePathStyle = true, MaxErrorRetry = 0 };
        using var client = new AmazonS3Client(new BasicAWSCredentials(AccessKeyId, SecretAccessKey), config);
        using var target = BackupTarget.Create(CreateUrl(), Variables.GetValueOrDefault);
        try
        {
            if ((await client.ListBucketsAsync()).Buckets is null or [])
            {
                await client.PutBucketAsync(Bucket);
            }

            await target.PutAsync("probe", new byte[1], default);
            return null;
        }
        catch (Exception e) when (e is HttpRequestException or IOException or AmazonServiceException)
        {
            return e.Message;
        }
    }
}

/// <summary><c>rclone serve s3</c> on a local directory.</summary>
public sealed class RcloneServer : S3Server
{
    protected override ProcessStartInfo CreateStartInfo() => new(
        Prerequisites.FindProgram("rclone"),
        [
            "serve", "s3", Folder.Path, "--addr", $"127.0.0.1:{Port}", "--config", "/dev/null",
            "--auth-key", $"{AccessKeyId},{SecretAccessKey}",
        ]);
}

/// <summary>SeaweedFS's master, volume server, filer and S3 gateway in one process.</summary>
public sealed class SeaweedServer : S3Server
{
    private static readonly string[] PortOptions =
    [
        "master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc",
        "s3.port.grpc",
    ];

    private readonly string[] _ports = [.. PortOptions.Select(option => $"-{option}={FreePort.Next()}")];

    protected override ProcessStartInfo CreateStartInfo() => new(
        Prerequisites.FindProgram("weed"),
        [
            "server", "-s3", "-dir=.", "-ip=127.0.0.1", "-master.telemetry=false", "-master.volumeSizeLimitMB=64",
            "-volume.max=100", "-volume.minFreeSpace=0", $"-s3.port={Port}", "-s3.port.iceberg=0", .. _ports,
        ])
    {
        Environment = { ["AWS_ACCESS_KEY_ID"] = AccessKeyId, ["AWS_SECRET_ACCESS_KEY"] = SecretAccessKey },
    };
}
