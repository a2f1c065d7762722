using System.Text.RegularExpressions;

namespace KvStore.SystemTests.Backup;

/// <summary>A new AppHost outside the checkout, with the packed hosting package and the Azure guide's code.</summary>
internal sealed partial class InstalledAppHost(ITestOutputHelper output) : IAsyncDisposable
{
    private readonly TemporaryFolder _folder = new();
    private readonly int _redisPort = FreePort.Next();
    private Process? _process;

    /// <summary>The folder with the data directories of the three nodes.</summary>
    public string DataDirectory => Path.Combine(_folder.Path, "data");

    /// <summary>What the AppHost has printed.</summary>
    public ClusterLog Log { get; } = new();

    public async Task BuildAsync()
    {
        var package = Prerequisites.HostingPackage;
        var version = Path.GetFileNameWithoutExtension(package)["KvStore.Hosting.".Length..];
        var aspireVersion = typeof(DistributedApplication).Assembly.GetName().Version!.ToString(3);
        await File.WriteAllTextAsync(Path.Combine(_folder.Path, "AppHost.csproj"), $"""
            <Project Sdk="Microsoft.NET.Sdk">
              <PropertyGroup>
                <OutputType>Exe</OutputType>
                <TargetFramework>{new DirectoryInfo(AppContext.BaseDirectory).Name}</TargetFramework>
                <ImplicitUsings>enable</ImplicitUsings>
                <RestoreAdditionalProjectSources>{Path.GetDirectoryName(package)}</RestoreAdditionalProjectSources>
              </PropertyGroup>
              <ItemGroup>
                <PackageReference Include="Aspire.Hosting.AppHost" Version="{aspireVersion}" />
                <PackageReference Include="KvStore.Hosting" Version="[{version}]" />
              </ItemGroup>
            </Project>
            """);

        var guide = await File.ReadAllTextAsync(Repository.GetPath("docs", "how-to", "azure.md"));
        await File.WriteAllTextAsync(Path.Combine(_folder.Path, "AppHost.cs"), $$"""
            var builder = DistributedApplication.CreateBuilder(
                new DistributedApplicationOptions { Args = args, DisableDashboard = true });
            {{CodeBlock().Match(guide).Groups["code"].Value}}
            kvstore.WithFollowers(2).WithDataBindMount("data").WithHostPort({{_redisPort}}).WithPassword(null)
                .WithEnvironment("ALLOW_FLUSH", "true");
            builder.Build().Run();
            """);
        string[] build = ["build", "--output", "out", "--disable-build-servers"];
        (await ChildProcess.RunAsync("dotnet", build, TimeSpan.FromMinutes(10), folder: _folder.Path)).EnsureSuccess();
    }

    /// <summary>Starts the AppHost, waits for its cluster, and connects to the primary endpoint.</summary>
    /// <param name="connectionString">The value of the resource "blobs".</param>
    public async Task<RedisClient> StartAsync(string connectionString)
    {
        const string Ready = "KvStore is ready";
        var earlierStarts = Log.Find(Ready).Count;
        _process = Process.Start(new ProcessStartInfo("dotnet", ["out/AppHost.dll"])
        {
            WorkingDirectory = _folder.Path,
            RedirectStandardOutput = true,
            Environment =
            {
                ["ConnectionStrings__blobs"] = connectionString,
                ["ASPIRE_DEVELOPER_CERTIFICATE_DEFAULT_HTTPS_TERMINATION"] = "false",
            },
        })!;
        _process.OutputDataReceived += (_, line) => Log.Add(line.Data ?? "");
        _process.BeginOutputReadLine();
        await Eventually.IsTrueAsync(Ready, () => Task.FromResult(Log.Find(Ready).Count > earlierStarts));
        return await RedisClient.ConnectAsync(_redisPort);
    }

    /// <summary>Stops the AppHost as Ctrl+C does, which also stops the nodes.</summary>
    public async Task StopAsync()
    {
        if (_process is { HasExited: false })
        {
            await ChildProcess.RunCheckedAsync("kill", "-TERM", $"{_process.Id}");
            await _process.WaitForExitAsync().WaitAsync(Eventually.Deadline);
        }

        _process?.Dispose();
        _process = null;
    }

    public async ValueTask DisposeAsync()
    {
        await StopAsync();
        Log.MoveTo(output);
        Log.Dispose();
        _folder.Dispose();
    }

    [GeneratedRegex("```csharp(?<code>.*?)```", RegexOptions.Singleline)]
    private static partial Regex CodeBlock();
}
