using System.ComponentModel;
using KvStore.Analysis.Common;

namespace KvStore.Benchmarks;

/// <summary>Runs a program that is a store's client to its end.</summary>
internal static class ExternalProgram
{
    /// <summary>The reason why a measurement that needs the <c>kvstore</c> tool is skipped.</summary>
    public const string ToolIsMissing = "KvStore.Cli is not published in the directory of the build";

    private const string ToolAssembly = "KvStore.Cli.dll";

    /// <summary>Returns whether a build's directory has the <c>kvstore</c> tool as well as the node.</summary>
    public static bool HasTool(KvStoreCluster cluster) =>
        File.Exists(Path.Combine(cluster.BuildDirectory, ToolAssembly));

    /// <summary>Runs the <c>kvstore</c> tool of a cluster's build, and returns its standard output.</summary>
    /// <exception cref="AnalysisException">The tool has failed.</exception>
    public static Task<string> RunToolAsync(
        KvStoreCluster cluster, string[] arguments, CancellationToken cancellationToken)
    {
        var tool = Path.Combine(cluster.BuildDirectory, ToolAssembly);
        var startInfo = new ProcessStartInfo("dotnet", [tool, .. arguments]);
        return RunAsync($"kvstore {arguments[0]}", startInfo, Timeout.InfiniteTimeSpan, cancellationToken);
    }

    /// <summary>Runs a program, and returns its standard output.</summary>
    /// <param name="name">The program's name in error messages.</param>
    /// <exception cref="AnalysisException">The program is missing, has failed or has taken too long.</exception>
    public static async Task<string> RunAsync(
        string name, ProcessStartInfo startInfo, TimeSpan timeout, CancellationToken cancellationToken)
    {
        startInfo.RedirectStandardOutput = true;
        startInfo.RedirectStandardError = true;
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        deadline.CancelAfter(timeout);
        try
        {
            var result = await Process.RunAndCaptureTextAsync(startInfo, deadline.Token);
            deadline.Token.ThrowIfCancellationRequested();
            return result.ExitStatus.ExitCode == 0
                ? result.StandardOutput
                : throw new AnalysisException($"{name} failed. {result.StandardError}");
        }
        catch (OperationCanceledException e) when (!cancellationToken.IsCancellationRequested)
        {
            throw new AnalysisException($"{name} failed. It took over {timeout.TotalSeconds} s.", e);
        }
        catch (Win32Exception e)
        {
            throw new AnalysisException($"{name} needs '{startInfo.FileName}', which was not found.", e);
        }
    }
}
