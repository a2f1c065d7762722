using System.ComponentModel;
using System.Text.RegularExpressions;

namespace KvStore.Analysis.Common;

/// <summary>A server child process. On Unix it never outlives this process, even if this process is killed.</summary>
public sealed class ServerProcess : IDisposable
{
    private const int LogLinesInError = 5;

    // The script redirects output to the file $0, forks a watchdog, and replaces the shell with the server. The
    // watchdog reads a pipe from this process, and kills the server when the pipe closes.
    private const string WatchdogScript =
        """exec 3<&0 </dev/null >"$0" 2>&1; (read -r _ <&3; kill -9 $$) & exec "$@" 3<&-""";

    private readonly Process _process;
    private readonly string _logPath;

    /// <summary>Starts the server.</summary>
    /// <param name="directory">The working directory, which also receives the server's output.</param>
    /// <param name="command">The program, followed by its arguments.</param>
    /// <param name="environment">Additional environment variables.</param>
    public ServerProcess(
        string directory, string[] command, params IEnumerable<(string Name, string Value)> environment)
    {
        _logPath = Path.Combine(Directory.CreateDirectory(directory).FullName, "output.log");
        File.WriteAllText(_logPath, "");
        var startInfo = OperatingSystem.IsWindows()
            ? new ProcessStartInfo(command[0], command[1..])
            : new ProcessStartInfo("sh", ["-c", WatchdogScript, _logPath, .. command]);
        startInfo.RedirectStandardInput = true;
        startInfo.WorkingDirectory = directory;
        foreach (var (name, value) in environment)
        {
            startInfo.Environment[name] = value;
        }

        _process = Process.Start(startInfo)!;
    }

    /// <summary>The server's process ID.</summary>
    public int Id => _process.Id;

    /// <summary>Whether the server has ended.</summary>
    public bool HasExited => _process.HasExited;

    /// <summary>The directory in which the server runs, and keeps its data.</summary>
    public string WorkingDirectory => _process.StartInfo.WorkingDirectory;

    /// <summary>Returns a program's name and version, such as "Redis 8.8.0", or null if it is not found.</summary>
    public static string? GetNameAndVersion(string program)
    {
        try
        {
            var result = Process.RunAndCaptureText(program, ["--version"]);

            // The output looks like "Redis server v=7.0.15…", "etcd Version: 3.4.16…" or "GarnetServer 2.2.13…".
            var output = result.StandardOutput + result.StandardError;
            return Regex.Replace(output, @"^(\w[a-z]+)\D+([\d.]+).*", "$1 $2", RegexOptions.Singleline);
        }
        catch (Win32Exception)
        {
            return null;
        }
    }

    /// <summary>Returns the CPU time that the server has used so far, in microseconds.</summary>
    /// <exception cref="AnalysisException">The server has exited.</exception>
    public double GetCpuTimeUs()
    {
        ThrowIfExited();
        _process.Refresh();
        return _process.TotalProcessorTime.TotalMicroseconds;
    }

    /// <summary>Returns the part of <see cref="GetCpuTimeUs"/> that was spent in the kernel.</summary>
    public double GetKernelTimeUs()
    {
        ThrowIfExited();
        _process.Refresh();
        return _process.PrivilegedProcessorTime.TotalMicroseconds;
    }

    /// <summary>Returns the server's largest resident set size so far, or null if the server has exited.</summary>
    public long? GetPeakMemoryBytes()
    {
        _process.Refresh();
        return _process.HasExited ? null : _process.PeakWorkingSet64;
    }

    /// <summary>Throws if the server has exited.</summary>
    /// <exception cref="AnalysisException">The message includes the server's last lines of output.</exception>
    public void ThrowIfExited()
    {
        if (_process.HasExited)
        {
            var lastLines = File.ReadLines(_logPath).TakeLast(LogLinesInError);
            throw new AnalysisException($"A server exited unexpectedly: {string.Join(' ', lastLines)}");
        }
    }

    /// <summary>Kills the server. A graceful shutdown is unnecessary, because the data is disposable.</summary>
    public void Dispose()
    {
        _process.Kill();
        _process.WaitForExit();
        _process.Dispose();
    }
}
