# The checks of the nightly section `build`. They work on the copy of the repository in $clone.
# shellcheck shell=bash disable=SC2154
programs=src/KvStore.Hosting/bin/Debug/programs
runtime=linux-$(uname -m | sed 's/x86_64/x64/; s/aarch64/arm64/')
published=$programs/$runtime

# A signal, and the file at whose appearance it is sent. INT is Ctrl+C.
kill_points=(
  [1]="KILL src/KvStore.Client/obj/project.assets.json"
  [2]="KILL src/KvStore.Hosting/obj/Debug/net11.0/KvStore.Hosting.dll"
  [3]="INT KvStore.Node/obj/project.assets.json"
  [4]="KILL src/KvStore.Storage/obj/Debug/net11.0/KvStore.Storage.dll"
  [5]="KILL KvStore.Node/obj/Debug/net11.0/KvStore.Node.dll"
  [6]="KILL KvStore.Node/bin/Debug/net11.0/KvStore.Node.deps.json"
  [7]="INT $published.new/KvStore.Web.dll"
  [8]="KILL KvStore.Node/obj/Debug/net11.0/R2R/KvStore.Node.dll"
  [9]="KILL $published/librocksdb.so"
  [10]="KILL KvStore.AppHost/obj/Debug/net11.0/KvStore.AppHost.dll"
)

clone_step() { step "$1" 1200 env -C "$clone" "${@:2}"; }

start_run() {
  start_job run 900 env -C "$clone" dotnet run --project KvStore.AppHost -- "--Data:Path=$(mktemp -d -p "$work")"
}

# run_reaches COMMAND...: waits until the command succeeds. Fails if the run ends first, as it does at its time limit.
run_reaches() {
  until "$@"; do
    kill -0 "${background_pids[run]}" 2>/dev/null || return 1
    sleep 0.02
  done
}

group_ended() { ! pgrep --pgroup "$1" --full 'KvStore\.AppHost' >/dev/null; }

# stop_run SIGNAL: signals the whole process group, as a terminal does.
stop_run() {
  local group=${background_pids[run]}
  kill "-$1" -- "-$group" 2>/dev/null
  wait "$group" 2>/dev/null
  unset 'background_pids[run]'
  eventually 60 group_ended "$group" && eventually 60 ports_free
}

check_killed_build() {
  local signal file
  read -r signal file <<<"${kill_points[$1]}"
  start_run
  run_reaches test -e "$clone/$file"
  check $? "point $1: the build gets SIG$signal at $file" "$(log_tail run)"
  stop_run "$signal"

  start_run
  run_reaches grep -q 'KvStore is ready' "$work/run.log"
  check $? "point $1: the next run is ready" "$(log_tail run)"
  stop_run TERM
}

# A signal seldom arrives in the middle of a write, so this build truncates a file itself, and fails.
# check_truncated_file TARGET FILE: the target is the one that writes the file for the cluster page or the node.
check_truncated_file() {
  cat >"$work/truncate.targets" <<XML
<Project>
  <Target Name="Truncate" AfterTargets="$1" Condition="'\$(TargetFileName)' == '${2##*/}'">
    <Exec Command="truncate --size 0 '$clone/$2' &amp;&amp; false" />
  </Target>
</Project>
XML
  # A newer import would make every project compile again.
  touch --date 2000-01-01 "$work/truncate.targets"
  rm -f "$clone/$published.stamp"
  clone_step "a build stops with a truncated $2" "CustomAfterMicrosoftCommonTargets=$work/truncate.targets" \
    bash -c "! dotnet build src/KvStore.Hosting && test -e $2 -a ! -s $2"
  check_build "the next build replaces it" -s "$2" -a -s "$published/${2##*/}"
}

# check_build DESCRIPTION EXPRESSION...: builds the programs, and then evaluates the expression with `test`.
check_build() { clone_step "$1" bash -c 'dotnet build src/KvStore.Hosting && test "$@"' - "${@:2}"; }

check_damaged_output() {
  echo text >"$clone/src/KvStore.Web/wwwroot/extra.txt"
  check_truncated_file CoreCompile src/KvStore.Web/obj/Debug/net11.0/KvStore.Web.dll
  check_truncated_file CreateReadyToRunImages KvStore.Node/obj/Debug/net11.0/R2R/KvStore.Node.dll
  clone_step "a new source is published" test -e "$published/wwwroot/extra.txt"
  rm "$clone/src/KvStore.Web/wwwroot/extra.txt"
  check_build "a deleted source is noticed" ! -e "$published/wwwroot/extra.txt"
  rm "$clone/$published/librocksdb.so"
  check_build "a deleted library is published again" -s "$published/librocksdb.so"
  touch "$work/built"
  check_build "a build without changes publishes nothing" "$published.stamp" -ot "$work/built"
}

# Visual Studio builds each project alone, and expects its references to have been built.
check_visual_studio_build() {
  echo 'internal sealed class AddedLater;' >"$clone/src/KvStore.Rdb/AddedLater.cs"
  clone_step "a build as in Visual Studio publishes a changed library" bash -c \
    "dotnet build src/KvStore.Hosting -p:BuildingInsideVisualStudio=true && grep -q AddedLater $published/KvStore.Rdb.dll"
  rm "$clone/src/KvStore.Rdb/AddedLater.cs"
}

check_new_generator() {
  echo '<Project><ItemGroup><Analyzer Include="New.Generator.dll" /></ItemGroup></Project>' >"$work/generator.targets"
  clone_step "a new source generator reaches the compiler" "CustomAfterMicrosoftCommonTargets=$work/generator.targets" \
    bash -c 'dotnet msbuild src/KvStore.Rdb -t:RemoveUnusedAnalyzers -getItem:Analyzer | grep New.Generator'
}

check_damaged_package() {
  local package=$work/KvStore.Hosting.1.0.0.nupkg
  local pack="dotnet pack src/KvStore.Hosting --no-build --configuration Debug --output $work"
  pack+=" -p:ProgramRuntimes=$runtime -p:MinVerVersionOverride=1.0.0"
  clone_step "a pack without the programs fails" \
    bash -c "$pack -p:IsPublishable=false | grep 'error.*was not published' && test ! -e $package"
  clone_step "a pack replaces a truncated package" \
    bash -c "$pack && truncate --size 100 $package && $pack && grep -q tools/$runtime/KvStore.Node.dll $package"
}

check_damaged_install() {
  local tools=$work/home/.dotnet/tools
  mkdir -p "$tools/.store/kvstore.cli/1.0.0"
  touch "$tools/kvstore"
  install -D "$HOME/.nuget/NuGet/NuGet.Config" "$work/home/.nuget/NuGet/NuGet.Config"
  clone_step "an install replaces half of a tool" "DOTNET_CLI_HOME=$work/home" MinVerVersionOverride=1.0.0 \
    "NUGET_PACKAGES=${NUGET_PACKAGES:-$HOME/.nuget/packages}" \
    bash -c "dotnet msbuild tools/Install.proj -t:Tool -p:Feed=$work/feed && $tools/kvstore --help | grep status"
}

check_clean() {
  clone_step "dotnet clean removes the programs" bash -c "dotnet clean KvStore.AppHost && test ! -e $programs"
}
