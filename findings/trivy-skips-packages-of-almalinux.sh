#!/bin/sh
# Trivy skips the packages of an SBOM whose purls have the namespace `almalinux`, and still exits with 0.
#
# Expected: pkg:rpm/almalinux/curl is a package of AlmaLinux, because `almalinux` is the ID in its os-release.
# Happens: Trivy wants its own name of the system, `alma`. It logs a warning, and reports no package at all.
# Matters: a job that reads only the report or the exit status sees a clean host. The same holds for the ID `sles`,
# which must be `suse`. A program that writes SBOMs for Trivy needs a table of these names.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
micromamba create -yq -p "$folder/env" -c conda-forge trivy=0.70.0
cd "$folder"
basename env/conda-meta/trivy-*.json .json
count() {
  cat > sbom.json <<JSON
{"bomFormat": "CycloneDX", "specVersion": "1.6", "version": 1,
 "metadata": {"component": {"bom-ref": "host", "type": "application", "name": "host"}},
 "components": [
  {"bom-ref": "system", "type": "operating-system", "name": "$1", "version": "9"},
  {"bom-ref": "curl", "type": "library", "name": "curl", "version": "7.76.1-26.el9",
   "purl": "pkg:rpm/$2/curl@7.76.1-26.el9?arch=x86_64"}],
 "dependencies": [{"ref": "host", "dependsOn": ["system"]}, {"ref": "system", "dependsOn": ["curl"]}]}
JSON
  env/bin/trivy --quiet --cache-dir cache sbom --scanners license --list-all-pkgs --format json \
    --skip-version-check --disable-telemetry --output report.json sbom.json
  packages=$(grep -c '"Name": "curl"' report.json || true)
  echo "system $1, namespace $2: $packages packages"
  test "$packages" = "$3"
}
count alma alma 1
count alma almalinux 0
count sles suse 1
count sles sles 0
