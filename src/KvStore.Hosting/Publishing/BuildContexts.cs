using System.Text.Json.Nodes;
using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;

namespace KvStore.Hosting;

/// <summary>Writes folders from which Docker builds images without the .NET SDK or the sources.</summary>
internal static class BuildContexts
{
    /// <summary>Writes the package's Dockerfile and its programs for Linux.</summary>
    public static void WriteCluster(KvStoreResource cluster, string directory)
    {
        var tools = Path.GetDirectoryName(cluster.Primary.WorkingDirectory)!;
        var runtimes = Directory.GetDirectories(tools, "linux-*64");
        if (runtimes.Length == 0)
        {
            throw new DistributedApplicationException(
                $"'{tools}' has no programs for Linux containers. Pack KvStore.Hosting without ProgramRuntimes.");
        }

        foreach (var file in runtimes.SelectMany(path => Directory.GetFiles(path, "*", SearchOption.AllDirectories)))
        {
            var target = Path.Combine(directory, Path.GetRelativePath(tools, file));
            Directory.CreateDirectory(Path.GetDirectoryName(target)!);
            File.Copy(file, target);
        }

        using var dockerfile = typeof(BuildContexts).Assembly.GetManifestResourceStream("Dockerfile")!;
        using var copy = File.Create(Path.Combine(directory, "Dockerfile"));
        dockerfile.CopyTo(copy);
    }

    /// <summary>Publishes a project, and writes a Dockerfile that runs it on the ASP.NET Core image.</summary>
    public static async Task WriteProjectAsync(
        IDotnetProgramResource project, string directory, CancellationToken cancellationToken)
    {
        var metadata = project.GetProjectMetadata();
        var path = metadata.ProjectPath;
        var resultPath = Path.Combine(Directory.CreateDirectory(directory).FullName, "properties.json");
        string[] arguments =
        [
            "publish", path, "--output", Path.Combine(directory, "app"), "--disable-build-servers",
            "-p:UseAppHost=false", "-getProperty:TargetFileName,TargetFrameworkVersion",
            $"-getResultOutputFile:{resultPath}",

            // By default, a file-based app becomes a native program for this machine, which `dotnet` cannot run.
            .. metadata.IsFileBasedApp ? ["-p:PublishAot=false"] : Array.Empty<string>(),
        ];
        var start = new ProcessStartInfo("dotnet", arguments)
        {
            WorkingDirectory = Path.GetDirectoryName(path),
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        var result = await Process.RunAndCaptureTextAsync(start, cancellationToken);
        cancellationToken.ThrowIfCancellationRequested();
        if (result.ExitStatus.ExitCode != 0)
        {
            throw new DistributedApplicationException(
                $"`dotnet publish {path} -p:UseAppHost=false` failed. Fix these errors, or give "
                + $"'{project.Name}' a Dockerfile and call PublishAsDockerFile.{Environment.NewLine}"
                + result.StandardOutput + result.StandardError);
        }

        var properties = JsonNode.Parse(await File.ReadAllTextAsync(resultPath, cancellationToken))!["Properties"]!;
        File.Delete(resultPath);
        var dockerfile = $"""
            FROM mcr.microsoft.com/dotnet/aspnet:{properties["TargetFrameworkVersion"]!.ToString().TrimStart('v')}
            COPY --chown=$APP_UID:$APP_UID app /app
            WORKDIR /app
            USER $APP_UID
            ENTRYPOINT ["dotnet", "{properties["TargetFileName"]}"]

            """;
        await File.WriteAllTextAsync(Path.Combine(directory, "Dockerfile"), dockerfile, cancellationToken);
    }
}
