# Any glibc image whose python3 is 3.14 and has the venv module.
ARG BASE=python:3.14-slim

FROM ${BASE} AS build
ARG PIP_INDEX_URL
ENV PIP_NO_CACHE_DIR=1 PIP_DISABLE_PIP_VERSION_CHECK=1
WORKDIR /source
COPY requirements/build.txt requirements/image.txt ./
RUN python3 -m venv /opt/build \
 && python3 -m venv --without-pip /opt/springtide \
 && /opt/build/bin/pip install --no-deps --require-hashes -r build.txt \
 && /opt/build/bin/pip --python /opt/springtide install --no-deps --require-hashes -r image.txt
COPY . .
ARG SPRINGTIDE_COMMIT
RUN /opt/build/bin/hatchling build --target wheel \
 && /opt/build/bin/pip --python /opt/springtide install --no-deps dist/*.whl \
 && install -m 755 deploy/image/scheduler /opt/springtide/bin/

FROM ${BASE}
LABEL org.opencontainers.image.title=springtide org.opencontainers.image.licenses=Apache-2.0
COPY --from=build /opt/springtide /opt/springtide
# The user has no passwd entry, and the search for a kubeconfig needs a home directory.
ENV HOME=/ PATH=/opt/springtide/bin:/usr/local/bin:/usr/bin:/bin
# HAMi's chart listens on port 443. Only `scheduler` gets an interpreter with cap_net_bind_service=ep, because
# pods that drop all capabilities cannot execute such a file. Slim images have no setcap.
RUN cp -L /opt/springtide/bin/python /opt/springtide/bin/python-net-bind \
 && python -c "import os, struct; os.setxattr('/opt/springtide/bin/python-net-bind', \
'security.capability', struct.pack('<5I', 0x02000001, 1 << 10, 0, 0, 0))"
USER 65532:65532
ENTRYPOINT ["springtide"]
