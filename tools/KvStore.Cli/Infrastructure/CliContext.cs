using System.Net.Http.Headers;
using System.Text.Encodings.Web;
using System.Text.Json;
using KvStore.Backup;
using KvStore.Client;
using KvStore.Storage;

namespace KvStore.Cli.Infrastructure;

/// <summary>The environment variables and output streams of one run of the tool.</summary>
/// <remarks>
/// Variables have the same names as on a node. Each is read only when a command needs it, so an invalid value does not
/// break unrelated commands.
/// </remarks>
/// <param name="environment">Returns the value of a variable, or null if it is unset.</param>
/// <param name="output">Receives results.</param>
/// <param name="error">Receives errors and progress. Must be thread-safe.</param>
internal sealed class CliContext(Func<string, string?> environment, TextWriter output, TextWriter error)
    : IDisposable
{
    // The output goes to a terminal or a script, never into HTML, so quotes and non-ASCII text stay readable.
    private static readonly JsonSerializerOptions JsonOptions = new()
    {
        PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower,
        WriteIndented = true,
        Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping,
    };

    private HttpMessageInvoker? _http;

    public TextWriter Output => output;

    public TextWriter Error => error;

    /// <summary>Opens standard input.</summary>
    public Func<Stream> OpenInput { get; init; } = Console.OpenStandardInput;

    /// <summary>Whether <see cref="Error"/> is a terminal, on which a progress bar can be redrawn in place.</summary>
    public bool IsErrorTerminal { get; init; }

    /// <summary>How long to wait for a node's status when <c>--timeout</c> is not given.</summary>
    public TimeSpan DefaultTimeout { get; init; } = TimeSpan.FromSeconds(5);

    /// <summary>Returns the size and the free space of the volume that holds a directory.</summary>
    public Func<string, (long CapacityBytes, long AvailableBytes)> MeasureVolume { get; init; } =
        directory => new Volume(directory).Measure();

    public bool HasBackupUrl => Read(settings => settings.GetString(BackupSettingException.UrlSetting)) is not null;

    /// <summary>Whether the tool runs with the environment of a shard's node, as in its container.</summary>
    public bool IsOnShard => GetVariable("SHARDS") is not null;

    /// <summary>The names in <c>SHARDS</c>; none unless <see cref="IsOnShard"/>.</summary>
    public IEnumerable<string> ShardNames =>
        (GetVariable("SHARDS") ?? "").Split(',').Select(entry => entry.Split('=')[0].Trim()).Where(name => name != "");

    public void WriteJson<T>(T value) => output.WriteLine(JsonSerializer.Serialize(value, JsonOptions));

    public void WriteErrors(params IEnumerable<string> messages) => WriteMessages("Error", messages);

    public void WriteWarnings(params IEnumerable<string> messages) => WriteMessages("Warning", messages);

    /// <summary>Returns the addresses in <c>NODES</c> and <c>JOIN</c>, or null if no variable names a node.</summary>
    /// <exception cref="SettingsException">A variable is invalid.</exception>
    public Uri[]? GetNodeAddresses() => Read<Uri[]?>(settings =>
    {
        if (settings.GetString("NODES") is null && settings.GetString("JOIN") is null)
        {
            return null;
        }

        return [.. ClusterSeeds.Read(settings).Addresses];
    });

    /// <summary>Returns the address of a single node in this container, whose image names the port, or null.</summary>
    public Uri? GetContainerAddress() => Read(settings =>
        (settings.GetString("HTTP_PORTS") ?? settings.GetString("ASPNETCORE_HTTP_PORTS")) is { } port
            ? NodeAddress.ParseUrl($"http://localhost:{port}")
            : null);

    /// <summary>Loads the files that the <c>TLS_*</c> variables name. Returns null if none is set.</summary>
    /// <exception cref="SettingsException">A file is unreadable or invalid.</exception>
    public Certificates? GetCertificates() =>
        Read(settings => Certificates.FromEnvironment(settings, TimeProvider.System));

    /// <summary>Returns the connections to the nodes, which last as long as the run.</summary>
    /// <inheritdoc cref="GetCertificates" path="/exception"/>
    public HttpMessageInvoker GetHttp() => _http ??= new(NodeClient.CreateHandler(GetCertificates()).WithReadRetries());

    /// <inheritdoc cref="SettingsReaderExtensions.GetAdminCredentials"/>
    /// <exception cref="SettingsException">The secret is invalid, or its file is unreadable.</exception>
    public AuthenticationHeaderValue? GetAdminCredentials() => Read(settings =>
    {
        // A node generates the file if it is missing. A client must not, because no node would know that secret.
        var path = settings.GetString("CLUSTER_SECRET_FILE");
        if (settings.GetString("CLUSTER_SECRET") is null && path is not null && !File.Exists(path))
        {
            settings.AddError("CLUSTER_SECRET_FILE", "an existing file that contains the cluster secret");
            return null;
        }

        return settings.GetAdminCredentials();
    });

    /// <summary>Returns the credentials of <see cref="GetAdminCredentials"/> as a Redis password, or null.</summary>
    public string? GetAdminPassword() => GetAdminCredentials() is { Scheme: "Bearer", Parameter: var secret }
        ? secret
        : Read(settings => settings.GetString("REDIS_PASSWORD"));

    /// <summary>Returns a directory for large files. In a node's container, the system's may be in memory.</summary>
    public string GetTemporaryDirectory() =>
        Read(settings => settings.GetString("DATA_DIR")) is { } data
        && new DirectoryInfo(data).Parent is { Exists: true, Parent: not null } volume
            ? volume.FullName
            : Path.GetTempPath();

    /// <summary>Returns the space that <c>MIN_FREE_DISK_MB</c> reserves for a node, or 0 if it is unset.</summary>
    public long GetConfiguredReserveBytes() => Read(settings => settings.GetBytes("MIN_FREE_DISK_MB")) ?? 0;

    /// <summary>Creates the target at a URL or, if that is null, at <c>BACKUP_URL</c>.</summary>
    /// <exception cref="SettingsException">There is no URL, or it or a variable is invalid.</exception>
    public IBackupTarget CreateBackupTarget(string? url)
    {
        var settings = new SettingsReader(environment);
        try
        {
            var location = url ?? settings.GetString(BackupSettingException.UrlSetting) ?? "";
            var target = BackupTarget.Create(location, settings.GetString);
            settings.ThrowIfInvalid();
            return target;
        }
        catch (BackupSettingException e)
        {
            settings.ThrowIfInvalid(); // A variable that is invalid has looked unset.
            var isOption = url is not null && e.Name == BackupSettingException.UrlSetting;
            throw new SettingsException([isOption ? $"--url must be {e.Expected}." : e.Message]);
        }
    }

    public void Dispose() => _http?.Dispose();

    private void WriteMessages(string severity, IEnumerable<string> messages)
    {
        foreach (var message in messages)
        {
            error.WriteLine($"{severity}: {message}");
        }
    }

    /// <summary>Returns an environment variable, or null if it is unset or empty.</summary>
    public string? GetVariable(string name) => Read(settings => settings.GetString(name));

    private T Read<T>(Func<SettingsReader, T> read)
    {
        var settings = new SettingsReader(environment);
        var value = read(settings);
        settings.ThrowIfInvalid();
        return value;
    }
}
